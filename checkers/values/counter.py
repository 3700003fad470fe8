"""Counter: every read is within the possible range, and at the end all nodes have the same correct value.

    `out-of-bounds`  a read is outside of its range. Too high and too low count as two failures
    `unequal-final`  the final reads of the core nodes differ
    `stale-read`     with `fresh_reads`: a read lacks what any node had acknowledged or shown before it began

During the run a node may lack recent operations of other nodes, but not its own.  It cannot show operations that have
not begun.  So a read of node N, invoked at b and answered at e, is between

    lower = own increments  - every decrement  begun before e that has not failed
    upper = every increment begun before e that has not failed  - own decrements

where the own operations are those that N acknowledged before b.  They count from zero again after N's disk is wiped.

Each core node must have a final read.  The final reads must be equal.  They may differ from the acknowledged sum only
by operations with an unknown effect.  These include operations that a node acknowledged before it lost its disk, and
operations of nodes outside the core, which may stay cut off.

Cannot see: errors that cancel out within the range, and a wrong order of operations, which does not change a counter.

For maintainers: This is the interval of `jepsen.checker/counter`, extended to decrements and to eventually consistent
counters.  Complexity: O(1) an operation.
"""

from __future__ import annotations

from collections import Counter
from operator import itemgetter
from typing import Any, NamedTuple

from checkers.checker import Checker, ObjectOptions, ReadOptions
from checkers.evidence.differences import differences, grouped
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.wipes import Wipe
from checkers.traits import Traits
from checkers.values.fresh_reads import STALE_READ, WENT_BACK, stale_counter_reads, went_back_notes
from checkers.verdict import Anomaly, CheckResult, Reason, direction_of, no_final_read, result

NAME = "counter"


class _Bounds(NamedTuple):
    lower: int
    upper: int


class _Read(NamedTuple):
    """A read with two ranges: one also uses what its node had acknowledged, the other only what any node had begun."""

    operation: Operation
    own: _Bounds
    begun: _Bounds


def check(evidence: Evidence, options: ObjectOptions) -> CheckResult:
    """Judge all reads of all counters.  Never valid without all final reads, or without an acknowledged write."""
    names = options.chosen(evidence.judged_by(NAME))
    anomalies: list[Anomaly] = []
    unknown: list[Reason] = [] if names else ["there is no counter to judge"]
    figures: dict[str, object] = {}
    fresh_reads = isinstance(options, ReadOptions) and options.fresh_reads
    stale_reads = isinstance(options, ReadOptions) and options.stale_reads
    counted = False
    for name in names:
        finished, unfinished = evidence.on(name)
        operations = finished + unfinished
        reads = _reads(operations, evidence.wipes.told)
        if stale_reads:
            reads = [read._replace(own=read.begun) for read in reads]
        found, unsure = _judge_reads(evidence, reads)
        if fresh_reads:
            found += stale_counter_reads(evidence, name)
        elif stale_reads and (went_back := next(stale_counter_reads(evidence, name, same_node=True), None)):
            figures.setdefault(WENT_BACK, went_back.message)
        final = {one.operation.node: one.operation for one in reads if one.operation.invoke.final}
        missing = evidence.unread(name, final)
        if missing:
            unknown.append(no_final_read(name, missing))
        counted |= any(one.ok for one in operations if one.invoke.action != "read")
        bounds = _final_bounds(evidence, operations)
        finals = {node: final[node] for node in evidence.header.core if node in final}
        wrong_ends = _judge_finals(name, finals, bounds)
        if evidence.too_busy and (missing or len({final.result for final in finals.values()}) > 1):
            unknown, wrong_ends = [*unknown, *(evidence.too_busy.about(end.message) for end in wrong_ends)], []
        anomalies += [*wrong_ends, *found]
        unknown += unsure
        ends = sorted({one.complete.value for one in finals.values()})
        figures[name] = {"reads": len(reads), "bounds": [*bounds], "final": ends}
    if names and not counted:
        unknown.append(f"{', '.join(names)}: nothing was ever counted")
    return result(NAME, anomalies, unknown=unknown, notes=went_back_notes(figures), figures=figures)


def _reads(operations: list[Operation], wipes: list[Wipe]) -> list[_Read]:
    """The answered reads in order, each with its ranges."""
    steps: list[tuple[int, bool, Any]] = [(one.invoked_at, True, one) for one in operations]
    steps += [(one.completed_at, False, one) for one in operations if one.completed_at > one.invoked_at]
    steps += [(one.number, False, one) for one in wipes]
    begun: Counter[str] = Counter()
    own: dict[int, Counter[str]] = {}
    wiped: dict[int, int] = {}  # node -> time of the event that reports the wipe
    own_before: dict[int, Counter[str]] = {}  # op of a read -> what its node had acknowledged when the read was invoked
    reads = []
    for _, begins, one in sorted(steps, key=itemgetter(0)):
        if isinstance(one, Wipe):
            own.pop(one.node, None)
            wiped[one.node] = one.until
            continue
        invoke, action = one.invoke, one.invoke.action
        if action != "read":
            if begins:
                begun[action] += invoke.value
            elif one.complete.outcome == "fail":
                begun[action] -= invoke.value
            elif one.ok and invoke.t > wiped.get(one.node, -1):
                own.setdefault(one.node, Counter())[action] += invoke.value
        elif begins:
            own_before[invoke.op] = Counter(own.get(one.node))
        elif one.ok:
            up, down, mine = begun["increment"], begun["decrement"], own_before[invoke.op]
            reads.append(_Read(one, _Bounds(mine["increment"] - down, up - mine["decrement"]), _Bounds(-down, up)))
    return reads


def _expected(lower: int, upper: int, value: int) -> str:
    off = f"{lower - value} too low" if value < lower else f"{value - upper} too high"
    return f"but must have {lower}: {off}" if lower == upper else f"but must have {lower} to {upper}: at least {off}"


def _judge_reads(evidence: Evidence, reads: list[_Read]) -> tuple[list[Anomaly], list[str]]:
    """The reads outside of their range, and those that an unreported wipe may explain."""
    anomalies, unknown = [], []
    for operation, own, begun in reads:
        invoke, value = operation.invoke, operation.complete.value
        if own.lower <= value <= own.upper:
            continue
        said = f"{invoke.object}: node {invoke.node} reads {value}, {_expected(own.lower, own.upper, value)}"
        # the node only lacks its own operations, which a wipe during the read would explain
        if begun.lower <= value <= begun.upper:
            if evidence.wipes.within(invoke.node, invoke.t, operation.complete.t):
                continue
            if evidence.wipes.untold(operation.complete.t):
                unknown.append(f"{said}; a kill may explain it, if the disk was lost")
                continue
        events = [operation.invoked_at, operation.completed_at]
        data = {"object": invoke.object, "nodes": [invoke.node], "value": value, "bounds": [*own]}
        anomalies.append(Anomaly("out-of-bounds", said, events, data | direction_of(value, own.lower)))
    return anomalies, unknown


def _final_bounds(evidence: Evidence, operations: list[Operation]) -> _Bounds:
    """The range of the final value: what core nodes acknowledged and kept, extended by all that may have happened."""
    certain, possible = Counter[str](), Counter[str]()
    kept: set[int] = set()
    for one in operations:
        if one.invoke.action == "read" or one.complete.outcome == "fail":
            continue
        possible[one.invoke.action] += one.invoke.value
        if one.ok and one.node in evidence.vouching and not evidence.wipes.may_lose(one):
            certain[one.invoke.action] += one.invoke.value
            kept.add(one.invoked_at)
    lower = certain["increment"] - possible["decrement"]
    upper = possible["increment"] - certain["decrement"]
    forgetful = evidence.nodes_with(lambda effects: effects.data == "rolled-back" or effects.for_good)
    if not forgetful or len(evidence.correct) < len(evidence.header.nodes):
        return _Bounds(lower, upper)
    # What a core node has shown and kept is not lost with another node.  Certain writes after the read add to it.
    later = Counter[str]()
    for op in sorted(operations, key=lambda op: op.invoked_at if op.writes else op.number, reverse=True):
        if op.invoked_at in kept:
            later[op.action] += op.value
        elif op.ok and not (op.writes or op.final or evidence.wipes.may_lose(op)) and op.node in evidence.vouching:
            lower = max(lower, op.result + later["increment"] - possible["decrement"])
            upper = min(upper, op.result + possible["increment"] - later["decrement"])
    return _Bounds(lower, upper)


def _judge_finals(name: str, finals: dict[int, Operation], bounds: _Bounds) -> list[Anomaly]:
    anomalies = []
    values = {node: one.complete.value for node, one in finals.items()}
    if len(set(values.values())) > 1:
        groups = grouped({node: str(value) for node, value in values.items()})
        said = f"{name}: the final reads differ: {differences(groups)}"
        ends = {"object": name, "nodes": [*values], "values": [*values.values()]}
        anomalies.append(Anomaly("unequal-final", said, [finals[nodes[0]].number for nodes in groups.values()], ends))
    for node, value in values.items():
        if not bounds.lower <= value <= bounds.upper:
            said = f"{name}: node {node} ends with {value}, {_expected(bounds.lower, bounds.upper, value)}"
            data = {"object": name, "nodes": [node], "value": value, "bounds": [*bounds]}
            data |= direction_of(value, bounds.lower)
            anomalies.append(Anomaly("out-of-bounds", said, [finals[node].number], data))
    return anomalies


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=("out-of-bounds", "unequal-final", STALE_READ),
    options=ReadOptions,
    usual=lambda run: run.judged_by(NAME),
    traits=Traits(under_any_fault=True),
)
