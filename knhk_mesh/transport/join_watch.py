"""Decides when a node reports that it cannot join, and gathers what it has tried.

Each node dials its own connections, so a node has joined once it has reached a peer, and that peer has dialled it.  A
later loss of this peer is a partition, which the node's core reports.

The first report comes after GRACE_S, because nodes seldom start at the same moment.  Another one follows only if the
findings have changed, and there are at most REPORTS_MAX until the node has joined.  Time is counted in steps, so a
process that was paused does not blame its peers.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

from knhk_mesh.identity import AgentId
from knhk_mesh.transport import Destination, Observer

STEP_S = 0.25
GRACE_S = 5.0
CHECK_EVERY_S_MAX = 60.0
REPORTS_MAX = 4
PROBES_MAX = 32
NO_NODE_SEEN = ("unreachable", "no-route", "attempt-timeout")
"""After these outcomes, a node with the other transport may be at the address."""


class JoinWatch:
    """Tells `observer` of the destinations that `survey` returns: the seeds, and then the peers."""

    def __init__(
        self,
        survey: Callable[[], list[Destination]],
        observer: Observer,
        has_other_transport: Callable[[str], Awaitable[bool]],
    ) -> None:
        self._survey = survey
        self._observer = observer
        self._has_other_transport = has_other_transport
        self._alone_s = 0.0
        self._check_at_s = GRACE_S
        self._reports: list[list[Destination]] = []
        self._one_way_s: dict[tuple[AgentId, str], float] = {}

    async def run(self) -> None:
        """Watch until cancelled."""
        while True:
            await asyncio.sleep(STEP_S)
            destinations = self._survey()
            if _has_joined(destinations):
                self._while_joined(destinations)
            elif destinations:
                await self._while_alone(destinations)

    def _while_joined(self, destinations: list[Destination]) -> None:
        """A peer that dials this node, and cannot be dialled, most likely advertises a wrong address."""
        if self._reports:
            self._observer.joined()
        self._alone_s, self._check_at_s, self._reports = 0.0, GRACE_S, []
        before, self._one_way_s = self._one_way_s, {}
        for destination in destinations:
            if destination.was_reached:
                continue
            key = destination.peer, destination.address
            lasted_s = before.get(key, 0.0)
            if lasted_s >= GRACE_S:  # it has been reported
                self._one_way_s[key] = lasted_s
            elif destination.is_dialling:
                self._one_way_s[key] = lasted_s + STEP_S
                if lasted_s + STEP_S >= GRACE_S:
                    self._observer.cannot_dial_back(destination)

    async def _while_alone(self, destinations: list[Destination]) -> None:
        self._alone_s += STEP_S
        if self._alone_s < self._check_at_s or len(self._reports) >= REPORTS_MAX:
            return
        self._check_at_s += min(self._check_at_s, CHECK_EVERY_S_MAX)
        findings = await self._with_other_transport(destinations)
        if findings not in self._reports and not _has_joined(self._survey()):
            self._reports.append(findings)
            self._observer.cannot_join(findings)

    async def _with_other_transport(self, destinations: list[Destination]) -> list[Destination]:
        """The destinations, with the outcome other-transport at each address that answers over that."""
        silent = {target: None for one in destinations for target, seen in one.tried.items() if seen in NO_NODE_SEEN}
        targets = list(silent)[:PROBES_MAX]
        answers = await asyncio.gather(*map(self._has_other_transport, targets))
        other = {target for target, has_answered in zip(targets, answers, strict=True) if has_answered}
        findings = []
        for one in destinations:
            tried = {target: "other-transport" if target in other else seen for target, seen in one.tried.items()}
            findings.append(one._replace(tried=tried))
        return findings


def _has_joined(destinations: list[Destination]) -> bool:
    return any(one.was_reached and one.has_dialled for one in destinations)
