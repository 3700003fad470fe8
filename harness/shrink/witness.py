"""Chooses the operations and faults of a failed run that have most likely caused its anomaly.

The choice turns on the critical time, at which the harm was probably done.  For a wrong answer, that is the last
operation that the anomaly cites.  A lost write shows only in the final reads, so its critical time is that of a fault.
All this is guessing: `cuts` makes candidates of it, and only a run confirms one.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from math import inf

from msgspec.structs import replace

from checkers.evidence.operations import Operation
from faults.kinds.kill import Kill
from faults.planned import At, PlannedFault
from harness.plan.plan import Plan, PlannedOperation
from harness.run.execution import Result
from harness.shrink import clues

FEW_STEPS = 10
"""A reader takes in so many operations and faults at a glance."""
CHAIN_CLIENT = "chain"


class Witness:
    """The part of a plan that can have caused the anomaly, and the operations in it that the anomaly cites."""

    def __init__(self, plan: Plan, run: Result, target: str) -> None:
        self.window = clues.only_its_objects(clues.until_anomaly(plan, run, target), run, target)
        self._timed = self.window
        if len(plan.operations) > FEW_STEPS:  # a smaller plan may be a chain, whose reads must not wait for a time
            self._timed = _at_true_times(clues.without_refused(self.window, run, target), run, target)
        planned = {op.id for op in plan.operations}
        cited = clues.cited_operations(run, clues.first_anomaly(run, target))
        self.cited_in_load = sorted((op for op in cited if op.invoke.op in planned), key=lambda op: op.start_ns)
        self.shows_after_heal = not cited or len(self.cited_in_load) < len(cited)
        cited_ids = {op.invoke.op for op in self.cited_in_load}
        self._cited = [op for op in self._timed.operations if op.id in cited_ids]
        self._others = [op for op in self._timed.operations if op.id not in cited_ids]
        self._critical_ns = self._critical_time()

    def _critical_time(self) -> int:
        """Guess when the harm was done: at the last cited operation, or at the fault that has lost its effect.

        That fault is the later one that kills the most nodes, or else the next one.
        """
        if not self._cited:
            return self.window.load_ns
        last_ns = max(op.at_ns for op in self._cited)
        if not self.shows_after_heal:
            return last_ns
        later_faults = sorted((fault for fault in self.window.faults if _start_ns(fault) > last_ns), key=_start_ns)
        if not later_faults:
            return self.window.load_ns
        return _start_ns(max(later_faults, key=_nodes_killed))

    def suspects(self) -> list[PlannedFault]:
        """Return the faults, first the latest one that began until the critical time."""

        def distance(fault: PlannedFault) -> tuple[bool, int]:
            return _start_ns(fault) > self._critical_ns, abs(_start_ns(fault) - self._critical_ns)

        return sorted(self.window.faults, key=distance)

    def current_faults(self) -> tuple[PlannedFault, ...]:
        """Return the faults that were not over at the critical time."""
        faults = self.window.faults
        return tuple(fault for fault in faults if _start_ns(fault) + (fault.duration_ns or inf) >= self._critical_ns)

    def with_operations(self, count: int) -> Plan:
        """Return the plan with the cited operations, and with others until it has `count`.

        The others are spread evenly from the first cited operation to the critical time, because nobody knows how old
        a write must be to get lost.  If too few lie there, earlier ones fill up.
        """
        spare = max(0, count - len(self._cited))
        first_ns = min((op.at_ns for op in self._cited), default=0)
        in_time = self._until_critical_time(self._others)
        between = [op for op in in_time if op.at_ns >= first_ns]
        if len(between) > spare:
            chosen = [between[(2 * place + 1) * len(between) // (2 * spare)] for place in range(spare)]
        else:
            chosen = in_time[max(0, len(in_time) - spare) :]
        kept = {op.id for op in (*self._cited, *chosen)}
        return replace(self._timed, operations=tuple(op for op in self._timed.operations if op.id in kept))

    def last_writes(self, count: int) -> Plan:
        """Return the plan with the last writes before the critical time, whether the anomaly cites them or not."""
        writes = self._until_critical_time(self._timed.operations)[-count:]
        return replace(self._timed, operations=tuple(writes))

    def _until_critical_time(self, operations: Sequence[PlannedOperation]) -> list[PlannedOperation]:
        """If the final reads show the anomaly, other reads are left out."""
        in_time = [op for op in operations if op.at_ns <= self._critical_ns]
        if self.shows_after_heal:
            return [op for op in in_time if not self._is_read(op)]
        return in_time

    def _is_read(self, op: PlannedOperation | Operation) -> bool:
        return any(op.object == entry.name and op.action in entry.reads for entry in self.window.objects)

    def chain(self, count: int, original: Plan) -> Plan | None:
        """Return a plan in which one client repeats the cited write and read.  None if the anomaly has no such pair.

        The operations are others of the `original` plan, so their values are unique, whatever the workload.
        """
        pair = self._write_and_read()
        if pair is None:
            return None
        start_ns = min((op.at_ns for op in self._cited), default=0)
        write, read = pair
        writes = [op for op in original.operations if _does(op, write)]
        reads = [op for op in original.operations if _does(op, read)]
        pairs = list(zip(writes, reads, strict=False))[: count // 2]
        visits = _visits(write.node, read.node, self.window.takers)
        links = [
            replace(op, at_ns=start_ns, client=CHAIN_CLIENT, node=node, request=None, again=None)
            for operations, nodes in zip(pairs, visits, strict=False)
            for op, node in zip(operations, nodes, strict=True)
        ]
        pair_ns = sum(op.end_ns - op.start_ns for op in pair)
        end_ns = start_ns + pair_ns * len(pairs) + clues.AFTER_ANOMALY_NS
        return replace(self.window, operations=tuple(links), load_ns=max(self.window.load_ns, end_ns))

    def _write_and_read(self) -> tuple[Operation, Operation] | None:
        if self.shows_after_heal:
            return None
        answered = [op for op in self.cited_in_load if op.ok]
        cited_reads = [op for op in answered if self._is_read(op)]
        cited_writes = [op for op in answered if not self._is_read(op)]
        if not cited_reads or not cited_writes:
            return None
        return cited_writes[-1], cited_reads[-1]


def _at_true_times(plan: Plan, run: Result, target: str) -> Plan:
    """Return the plan as its clients sent it.  Those that followed the leader still do, since another node may lead."""
    follows = {op.id: op.leader for op in plan.operations}
    sent = clues.as_clients_sent(plan, run, target)
    return replace(sent, operations=tuple(replace(op, leader=follows[op.id]) for op in sent.operations))


def _does(planned: PlannedOperation, cited: Operation) -> bool:
    return (planned.object, planned.action) == (cited.object, cited.action)


def _visits(writer: int, reader: int, nodes: Sequence[int]) -> Iterator[tuple[int, int]]:
    """Yield the nodes for each write and its read: first the cited writer, then all in turn, since any node may lead.

    A read goes to the node of the write before its own.  So it does not lose the race while it opens a connection.
    That is another node than the writer's even if the anomaly cites only one, because a node knows its own writes.
    """
    nodes = sorted({*nodes, writer, reader})
    place = nodes.index(writer)
    distance = place - nodes.index(reader) or 1
    while True:
        yield nodes[place % len(nodes)], nodes[(place - distance) % len(nodes)]
        place += distance


def _nodes_killed(planned: PlannedFault) -> int:
    return len(planned.fault.nodes) if isinstance(planned.fault, Kill) else 0


def _start_ns(fault: PlannedFault) -> int:
    return fault.start.at_ns if isinstance(fault.start, At) else 0
