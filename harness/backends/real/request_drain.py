"""Stops the requests to a node just before a kill after which the node can no longer report its commits.

Checkers know a commit only from its author's event.  The harness fetches a node's last events and then kills it, and a
write could slip in between.  A node that keeps its disk reports that commit after its restart.  A node that loses its
disk or leaves never does, and no later read of its peers could be judged.  So such a node gets no further request, and
those in flight get a moment to end.  All other nodes are killed in the middle of their requests.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict

from faults.kinds.leave import Leave
from harness.plan.claim import wiped_by
from harness.plan.plan import Plan, nodes_under
from harness.subjects.subject import Subject

DRAIN_TIMEOUT_S = 0.5
"""A stable write without a quorum takes longer, but its commit is reported by then."""


class RequestDrain:
    def __init__(self, plan: Plan, subject: Subject) -> None:
        self._forgetful: set[int] = set()
        if "events" in subject.offers:
            self._forgetful = {*wiped_by(plan.faults), *nodes_under(Leave, plan.faults)}
        self._in_flight: defaultdict[int, set[asyncio.Task[None]]] = defaultdict(set)
        self.closed: set[int] = set()
        """The nodes that get no requests until their next start."""

    def track(self, node: int, request: asyncio.Task[None]) -> None:
        if node in self._forgetful:
            self._in_flight[node].add(request)
            request.add_done_callback(self._in_flight[node].discard)

    async def finish(self, node: int) -> None:
        """Call this before the node's last events are fetched."""
        if node not in self._forgetful:
            return
        self.closed.add(node)
        if self._in_flight[node]:
            await asyncio.wait(self._in_flight[node], timeout=DRAIN_TIMEOUT_S)
