"""Convergence without digests: after the heal, all core nodes read equal values.  `convergence` calls this module."""

from __future__ import annotations

from bisect import bisect_left
from functools import cached_property
from typing import Any

from checkers.evidence.differences import LatestValues, canonical, differences, grouped
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.history import ObjectEntry
from checkers.verdict import Anomaly, Reason, no_final_read


class EqualReads:
    """Compares the reads of some objects after the heal.

    `since` is the time since which all nodes have read equal values, or None.  `missing` names absent final reads.
    `alone` names the objects that only the leader lets clients read.
    """

    def __init__(self, evidence: Evidence, objects: list[ObjectEntry]) -> None:
        self.diverged: list[Anomaly] = []
        self.missing: list[Reason] = []
        self.alone: list[str] = []
        self._evidence = evidence
        self._agreeing: list[Operation] = []
        times = [self._compare(entry, *read) for entry in objects for read in self._compared(entry)]
        self.since = None if None in times else max(filter(None, times), default=None)

    def _compared(self, entry: ObjectEntry) -> list[tuple[str, Any]]:
        """The header names some reads.  A run may add final ones with other arguments, such as all written keys."""
        reads = [(op.action, op.value) for op in entry.compared]
        named = [(op.action, op.value) for op in entry.finals]
        for action in dict.fromkeys(action for action, _ in reads):
            for op in self._evidence.ops(action, object=entry.name):
                if op.final and (action, op.value) not in named:
                    named.append((action, op.value))
                    reads.append((action, op.value))
        return reads

    def _compare(self, entry: ObjectEntry, action: str, argument: Any) -> int | None:
        core, heal = set(self._evidence.header.core), self._evidence.begun("heal") or 0
        values = LatestValues()
        final: dict[int, Operation] = {}
        since: Operation | None = None
        for read in self._evidence.ops(action, outcome="ok", object=entry.name):
            if read.invoked_at < heal or read.node not in core or read.value != argument:
                continue
            values.set(read.node, canonical(read.result, entry.type))
            if read.invoke.final:
                final[read.node] = read
            are_enough = len(values.of) == len(core) or self._evidence.is_one_read_enough(entry.name)
            equal = values.are_equal and are_enough
            since = (since or read) if equal else None
        if absent := self._evidence.unread(entry.name, final):
            self.missing.append(no_final_read(entry.name, absent, action))
        elif len(final) < len(core):
            self.alone.append(entry.name)
        groups = grouped({node: values.of[node] for node in final})
        if len(groups) > 1:
            message = f"{entry.name}: the final reads differ: {differences(groups)}"
            lines = [final[nodes[0]].number for nodes in groups.values()]
            self.diverged.append(Anomaly("diverged", message, lines, {"groups": list(groups.values())}))
        self._agreeing += [since] if since else []
        return since.complete.t if since else None

    def since_without_queue(self, healed: int) -> int:
        """Return `since` without the time for which each deciding read has waited behind the reads of other objects."""
        return max(read.complete.t - self._queued(read, healed) for read in self._agreeing)

    def _queued(self, read: Operation, healed: int) -> int:
        """A read's turn begins with its first try: the failed ones just before it belong to the same turn."""
        queued, until = 0, read.invoke.t
        for index in reversed(range(bisect_left(self._polls, read.invoked_at, key=lambda poll: poll.completed_at))):
            poll = self._polls[index]
            is_own = (poll.object, poll.action) == (read.object, read.action)
            is_turn = not queued and (not poll.ok or poll.node != read.node)
            if (is_own and not is_turn) or poll.invoke.t < healed:
                break
            queued += 0 if is_own else max(0, min(until, poll.complete.t) - poll.invoke.t)
            until = min(until, poll.invoke.t)
        return queued

    @cached_property
    def _polls(self) -> list[Operation]:
        return [op for op in self._evidence.operations if not op.invoke.by_client]
