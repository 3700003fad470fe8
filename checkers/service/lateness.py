"""Tells an operation that failed because something was late from one that a node refused."""

from __future__ import annotations

from bisect import bisect_right

from checkers import client_errors
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import Span

TIME_OUTS = (client_errors.TIME_OUT, client_errors.NO_ANSWER_IN_TIME)
"""The errors that a client records when it stops waiting.  The outcome is info for a write, and fail for a read."""
UNSENT = (client_errors.NO_CONNECTION, client_errors.TOO_MANY_REQUESTS)
"""The errors of a request that could not be sent in time."""


class Lateness:
    """Knows the failures that a machine without an idle CPU can cause in a correct mesh."""

    def __init__(self, evidence: Evidence) -> None:
        self._quorum = evidence.header.quorum
        self._restarts: dict[int, list[Span]] = {}
        for _, event in evidence.faults:
            if event.stage == "lifted" and event.begun is not None:
                for node in evidence.possible_kills.get(event.fault, ()):
                    self._restarts.setdefault(node, []).append(Span(event.begun, event.t))
        self._healthy: dict[int, list[tuple[int, bool]]] = {}
        for change in sorted(evidence.told("state"), key=lambda change: change.t):
            self._healthy.setdefault(change.node, []).append((change.t, change.data.get("to") == "healthy"))

    def explains(self, operation: Operation) -> bool:
        """Whether the client stopped waiting, the node was still starting, or a quorum did not answer in time."""
        if operation.ok:
            return False
        begin, end = operation.invoke.t, operation.complete.t
        starting = any(span.begin <= end and begin <= span.end for span in self._restarts.get(operation.node, ()))
        error, refused = operation.complete.error, operation.writes and operation.complete.outcome == "fail"
        timed_out = error in UNSENT or (error in TIME_OUTS and not refused)
        return starting or timed_out or self._missed_quorum(operation)

    def _missed_quorum(self, operation: Operation) -> bool:
        """A node that reports that it does not hear a quorum must refuse.  `partition` judges that report."""
        invoke, complete = operation.invoke, operation.complete
        if self._quorum is None or (invoke.level == "local" and not self._quorum.gated):
            return False
        waited = complete.outcome == "info" or complete.t - invoke.t >= self._quorum.detection_ns
        if invoke.level != "local" and waited:
            return True
        changes = self._healthy.get(operation.node, [])
        first, last = bisect_right(changes, (invoke.t, True)), bisect_right(changes, (complete.t, True))
        if not first:  # a node is not healthy before its first change of state
            return bool(changes)
        return not all(healthy for _, healthy in changes[first - 1 : last])
