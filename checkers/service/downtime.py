"""Finds the time for which real nodes were down beyond the plan, and the requests that had to fail in that time.

A budget for availability allows for the planned length of each kill.  A real node is down for longer: the harness
needs time to end the process, and the new process needs time to start.  Both depend on the machine.  The harness
measures them itself, so a node that is up and refuses gets no allowance.  A simulated run has no such time.

Cannot see: the start of a server with an adapter, after its process has begun.  The harness does not wait for that.
"""

from __future__ import annotations

from collections import defaultdict
from functools import cached_property
from typing import NamedTuple

from checkers.evidence.evidence import Evidence
from checkers.evidence.load import lasted
from checkers.evidence.spans import Span
from checkers.history import Level

RESTART_TOOK = "restart-took"
"""The event when a real node is back.  `for_ns` is the time since the harness began to restart it."""


class Restart(NamedTuple):
    number: int
    node: int
    span: Span

    @property
    def seconds(self) -> float:
        return (self.span.end - self.span.begin) / 1e9


class ExtraDowntime:
    def __init__(self, evidence: Evidence) -> None:
        self._evidence = evidence
        self.restarts = [
            Restart(event.number, event.node, Span(event.t - event.data["for_ns"], event.t))
            for event in evidence.told(RESTART_TOOK)
        ]
        self._spans: defaultdict[int, list[Span]] = defaultdict(list)
        for restart in self.restarts:
            self._spans[restart.node].append(restart.span)
        if self.restarts:
            self._add_kills()

    def _add_kills(self) -> None:
        """Add the time until each kill was confirmed, because its planned length counts only from then on."""
        injected: dict[str, int] = {}
        for _, event in self._evidence.outages:
            if event.stage == "injected":
                injected[event.fault] = event.t
            elif event.stage == "observed" and event.fault in injected:
                killing = Span(injected.pop(event.fault), event.t)
                for node in self._evidence.kills.get(event.fault, ()):
                    self._spans[node].append(killing)

    def own_seconds(self, restart: Restart) -> float:
        """Return the length of a restart.  Nodes that start together share the time in which no core was idle."""
        together = {other.node for other in self.restarts if _overlap(other.span, restart.span)}
        shared_s = lasted(self._evidence.starved, restart.span) / 1e9
        return restart.seconds - shared_s + shared_s / len(together)

    def explains(self, node: int, level: Level, request: Span) -> bool:
        """Whether the request's node was down beyond the plan, or the request lacked a quorum while any node was."""
        down = {late for late, spans in self._spans.items() if any(_overlap(span, request) for span in spans)}
        if node in down:
            return True
        quorum = self._evidence.header.quorum
        if not down or quorum is None or (level == "local" and not quorum.gated):
            return False
        return not any(span.begin <= request.begin and request.end <= span.end for span in self._with_quorum[node])

    @cached_property
    def _with_quorum(self) -> dict[int, list[Span]]:
        """For each node, the times when it surely reached a quorum."""
        quorum = self._evidence.header.quorum
        assert quorum is not None
        return self._evidence.reach.connected(quorum.size)


def _overlap(first: Span, second: Span) -> bool:
    return first.begin <= second.end and second.begin <= first.end
