"""Register: every read shows a value that was written, and a write replaces what its node had seen before.

    `unwritten`          a read shows a value that no client or Byzantine node had begun to write when the read ended
    `overwritten`        a node shows a value again that its own later write has replaced
    `unequal-registers`  the final reads of the core nodes differ

A node has seen a value if it has shown it to a client or has acknowledged its write.  When the node then acknowledges a
write that began later, it must not show the old value any more.  This is a last-writer-wins register.  A write in a
batch has seen those before it.

Not judged are a value that was written again in the meantime, and a node that lost its disk.  If one value was written
several times, only `unwritten` is judged.

Cannot see: which of two concurrent writes wins, as long as all nodes agree.

For maintainers: Complexity: O(log n) an operation.
"""

from __future__ import annotations

from bisect import bisect_left
from typing import Any, NamedTuple

from checkers.checker import Checker, ObjectOptions
from checkers.evidence.byzantine_writes import byzantine_writes
from checkers.evidence.differences import canonical, differences, grouped
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.verdict import Anomaly, CheckResult, Reason, no_final_read, result
from checkers.words import short

NAME = "register"


class _Writes(NamedTuple):
    """The writes that one node acknowledged, by the time of the answer.  `latest[i]` began last of the first i + 1."""

    answered: list[int]
    latest: list[Operation]

    def add(self, one: Operation) -> None:
        """Add a write.  Call this in the order of the answers."""
        before = self.latest[-1] if self.latest else one
        self.answered.append(one.complete.t)
        self.latest.append(max(before, one, key=lambda write: (write.invoke.t, write.invoked_at)))

    def before(self, t: int) -> Operation | None:
        """Of the writes that were answered before `t`, the one that began last."""
        count = bisect_left(self.answered, t)
        return self.latest[count - 1] if count else None


def check(evidence: Evidence, options: ObjectOptions) -> CheckResult:
    """Judge all reads of all registers.  Never valid without all final reads, or without an acknowledged write."""
    names = options.chosen(evidence.judged_by(NAME))
    anomalies: list[Anomaly] = []
    unknown: list[Reason] = [] if names else ["there is no register to judge"]
    figures: dict[str, Any] = {"reads": 0, "writes": 0}
    written = False
    for name in names:
        operations, unfinished = evidence.on(name)
        writes = [one for one in (*operations, *unfinished) if one.writes and one.complete.outcome != "fail"]
        reads = [one for one in operations if one.ok and not one.writes]
        figures["reads"] += len(reads)
        figures["writes"] += len(writes)
        all_writes = [*writes, *byzantine_writes(evidence, name, "lwwregister")]
        anomalies += _judge_reads(evidence, name, operations, all_writes)
        finals = {one.node: one for one in reads if one.invoke.final and one.node in evidence.header.core}
        missing = evidence.unread(name, finals)
        if missing:
            unknown.append(no_final_read(name, missing))
        written |= any(one.ok for one in writes)
        values = {node: one.complete.value for node, one in finals.items()}
        if len({_key(value) for value in values.values()}) > 1:
            groups = grouped({node: canonical(value, "") for node, value in values.items()})
            said = f"{name}: the final reads differ: {differences(groups)}"
            data = {"object": name, "nodes": [*values], "values": [*values.values()]}
            if evidence.too_busy:
                unknown.append(evidence.too_busy.about(said))
            else:
                lines = [finals[nodes[0]].number for nodes in groups.values()]
                anomalies.append(Anomaly("unequal-registers", said, lines, data))
    if names and not written:
        unknown.append(f"{', '.join(names)}: no write was acknowledged")
    return result(NAME, anomalies, unknown=unknown, figures=figures)


def _judge_reads(evidence: Evidence, name: str, operations: list[Operation], writes: list[Operation]) -> list[Anomaly]:
    first: dict[Any, int] = {}  # value -> when its first write began
    last: dict[Any, int] = {}  # value -> when its last write was over
    asked: dict[Any, list[Operation]] = {}  # value -> its writes
    for one in writes:
        key = _key(one.invoke.value)
        first[key] = min(first.get(key, one.invoke.t), one.invoke.t)
        last[key] = max(last.get(key, 0), one.over_by)
        asked.setdefault(key, []).append(one)
    acknowledged: dict[int, _Writes] = {}
    seen: dict[tuple[int, Any], int] = {}  # (node, value) -> when the node was first known to have it
    anomalies = []
    for one in operations:
        if not one.ok:
            continue
        if one.writes:
            acknowledged.setdefault(one.node, _Writes([], [])).add(one)
            seen.setdefault((one.node, _key(one.invoke.value)), one.complete.t)
            continue
        value, key = one.complete.value, _key(one.complete.value)
        data = {"object": name, "nodes": [one.node], "value": value}
        if value is not None and first.get(key, one.complete.t) >= one.complete.t:
            said = f"{name}: node {one.node} reads {short(value)}, which no client had written"
            anomalies.append(Anomaly("unwritten", said, [one.number], data))
            continue
        wrote = asked.get(key, [])
        if len(wrote) > 1 and any(write.node != one.node for write in wrote):
            continue
        newer = acknowledged[one.node].before(one.invoke.t) if one.node in acknowledged else None
        known_by = 0 if value is None else seen.setdefault((one.node, key), one.complete.t)
        is_one_byzantine_write = len(wrote) == 1 and wrote[0].node not in evidence.correct  # it is over once shown
        if wrote and not is_one_byzantine_write:
            known_by = max(known_by, last[key])
        if newer is None:
            continue
        is_earlier_in_batch = len(wrote) == 1 and wrote[0].node == one.node and wrote[0].comes_before(newer)
        if known_by >= newer.invoke.t and not is_earlier_in_batch:
            continue
        wipes = evidence.wipes
        lost = wipes.within(one.node, newer.invoke.t, one.complete.t, had_by=newer.over_by)
        if lost or wipes.untold(one.complete.t, one.node):
            continue
        said = f"{name}: node {one.node} reads {short(value)}, though it had replaced it by {short(newer.invoke.value)}"
        anomalies.append(Anomaly("overwritten", said, [newer.invoked_at, newer.number, one.number], data))
    return anomalies


def _key(value: Any) -> tuple[type, Any]:
    """Return a key under which 1 and True, or 1 and 1.0, are different values."""
    return type(value), value


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=("unwritten", "overwritten", "unequal-registers"),
    options=ObjectOptions,
    usual=lambda run: run.judged_by(NAME),
)
