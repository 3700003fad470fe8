"""Drains a node's requests just before a kill after which the node cannot report its commits.

Checkers only know a commit from the event that its author reports.  The harness fetches a node's last events and then
kills it, and a write could commit in between.  A node that keeps its disk reports that commit after its restart.  A
node that loses its disk or leaves the cluster never does.  Its peers would then show a commit that the checkers do not
know, and their later reads could not be judged.

So `RealBackend` stops sending requests to such a node, and gives those in flight a moment to finish.  All other nodes
are killed in the middle of their requests.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict

from faults.kinds.leave import Leave
from harness.plan.claim import wiped_by
from harness.plan.plan import Plan, nodes_under
from harness.subjects.subject import Subject

DRAIN_TIMEOUT_S = 0.5
"""The longest wait for requests in flight.  A write that waits for a quorum may take longer, but has committed."""


class RequestDrain:
    """Tracks the requests in flight to the nodes that the plan will wipe or remove."""

    def __init__(self, plan: Plan, subject: Subject) -> None:
        self._nodes_to_drain: set[int] = set()
        if "events" in subject.offers:
            self._nodes_to_drain = {*wiped_by(plan.faults), *nodes_under(Leave, plan.faults)}
        self._in_flight: defaultdict[int, set[asyncio.Task[None]]] = defaultdict(set)
        self.closed: set[int] = set()
        """The nodes that must get no requests.  The backend removes a node from this set when the node restarts."""

    def track(self, node: int, request: asyncio.Task[None]) -> None:
        """Remember a request until it is done, if its node may have to be drained."""
        if node in self._nodes_to_drain:
            self._in_flight[node].add(request)
            request.add_done_callback(self._in_flight[node].discard)

    async def drain(self, node: int) -> None:
        """Close the node to new requests, and wait for those in flight.  Call this before fetching its last events."""
        if node not in self._nodes_to_drain:
            return
        self.closed.add(node)
        if self._in_flight[node]:
            await asyncio.wait(self._in_flight[node], timeout=DRAIN_TIMEOUT_S)
