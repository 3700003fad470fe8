"""Last writes: every part of a read comes from a write that its node had not replaced.

    `unexplained-read`  a read shows something that no client had written, or that an acknowledged write had replaced;
                        or it lacks an acknowledged write that no other write can have replaced

This checker judges flags, maps, `mvregister`, `rwset` and `twopset` by the clients' operations alone.

Unknown: a final read is missing, or no write was acknowledged.

Cannot see: whether a later write of another node has seen an earlier one, and a `twopset` inside a map.  A counter
inside a map is judged only in the final reads, and only if no node is Byzantine.

For maintainers: An object has parts: a flag or a register has one, a set has one for each element, and a map has those
of `map_parts`.  A write replaces the writes to the same part that its node had acknowledged before.  A read includes
the writes that its node had acknowledged.  A final read includes those of all core nodes.  A wiped node's writes may be
missing.

Some writes give way only to a write that has seen them: each write of a register, the enable of a flag, the update of a
map, and the remove of an `rwset`.  A write that had ended before such a one began has not seen it, on any node.
Complexity: O(parts x nodes x log n) a read.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Iterator
from typing import Any

from checkers.checker import Checker, Options
from checkers.evidence.elements import SetState
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import FOREVER
from checkers.values.equal_reads import EqualReads
from checkers.values.map_parts import (
    ABSENT,
    PRESENT,
    VALUE,
    Path,
    Written,
    counter_ranges,
    describe,
    shown_parts,
    value_at,
    written_parts,
)
from checkers.verdict import Anomaly, CheckResult, Reason, no_final_read, result
from checkers.words import short

NAME = "last_writes"
JUDGED = ("ewflag", "mvregister", "ormap", "rwset", "twopset")
WHOLE = None
"""The only part of a flag or a register."""
WINS = {"mvregister": "write", "ewflag": "enable", "rwset": "remove"}
"""The action whose writes stay until another write has seen them."""


class _Part:
    """The writes to one part of an object."""

    def __init__(self) -> None:
        self.over_by: dict[Any, dict[int, int]] = defaultdict(dict)  # value -> node -> end of its last write
        self.permanent: set[Any] = set()  # the values that no write replaces for certain
        self.winners: set[int] = set()  # the numbers of the writes that stay until another one has seen them
        self.acknowledged: dict[int, list[tuple[int, Operation]]] = defaultdict(list)

    def begin(self, write: Operation, written: Written) -> None:
        ends = self.over_by[written.value]
        ends[write.node] = max(write.over_by, ends.get(write.node, 0))
        if written.is_permanent:
            self.permanent.add(written.value)
        if written.wins:
            self.winners.add(write.number)

    def last(self, nodes: Collection[int], read: Operation) -> dict[int, Operation]:
        """The write that each of `nodes` acknowledged last before `read` began."""
        counts = {node: bisect_left(self.acknowledged[node], (read.invoke.t,)) for node in nodes}
        return {node: self.acknowledged[node][count - 1][1] for node, count in counts.items() if count}

    def explains(self, value: Any, last: dict[int, Operation]) -> bool:
        """Whether a read that includes the writes `last` may show `value`."""
        if value in self.permanent or (value is ABSENT and not last):
            return True
        return any(node not in last or end >= last[node].invoke.t for node, end in self.over_by[value].items())

    def may_have_replaced(self, values: Collection[Any], write: Operation) -> bool:
        """Whether one of `values` can come from `write` itself, or from a write that has seen it."""
        if not self.permanent.isdisjoint(values):
            return True
        return any(end >= write.invoke.t for value in values for end in self.over_by[value].values())


def check(evidence: Evidence, options: Options) -> CheckResult:
    """Judge all reads.  Never valid without all final reads, or without an acknowledged write."""
    anomalies: list[Anomaly] = []
    unknown: list[Reason] = []
    written = False
    for entry in evidence.header.objects:
        if entry.type not in JUDGED:
            continue
        found = list(_judge(evidence, entry.name, entry.type, own_only=False))
        if evidence.too_busy and EqualReads(evidence, [entry]).since is None:  # other nodes' writes may be late
            certain = list(_judge(evidence, entry.name, entry.type, own_only=True))
            unknown += [evidence.too_busy.about(anomaly.message) for anomaly in found if anomaly not in certain]
            found = certain
        anomalies += found
        answered = [op for op in evidence.on(entry.name)[0] if op.ok]
        written |= any(op.writes for op in answered)
        if missing := evidence.unread(entry.name, {op.node for op in answered if op.invoke.final}):
            unknown.append(no_final_read(entry.name, missing))
    return result(NAME, anomalies, unknown=unknown if written else [*unknown, "no write was acknowledged"])


def _judge(evidence: Evidence, name: str, type: str, *, own_only: bool) -> Iterator[Anomaly]:
    finished, unfinished = evidence.on(name)
    writes = [op for op in (*finished, *unfinished) if op.writes and op.complete.outcome != "fail"]
    # The history is replayed in order.  A write is a step when it begins, and again when it is acknowledged.
    steps = {op.invoked_at: op for op in writes} | {op.completed_at: op for op in finished if op.ok}
    updates = [op.invoke.value for op in writes if op.invoke.action == "update"]
    paths = dict.fromkeys(path for update in updates for path, _ in written_parts("update", update, ()))
    wipes, core = evidence.wipes, evidence.header.core
    trusted = {node for node in evidence.correct if not wipes.untold(FOREVER, node)}
    keepers = trusted.intersection(core)
    kept = [op for op in writes if op.ok and op.node in keepers and op.end_ns < wipes.kept_until(op.node)]
    judges_counters = type == "ormap" and not any(node.byzantine for node in evidence.header.nodes)
    parts: dict[Any, _Part] = defaultdict(_Part)
    sets: dict[int, SetState] = defaultdict(SetState)
    for number, op in sorted(steps.items()):
        if op.writes:
            for key, written in _written(type, op, paths).items():
                if number == op.invoked_at:
                    parts[key].begin(op, written)
                elif op.complete.t < wipes.kept_until(op.node):
                    parts[key].acknowledged[op.node].append((op.complete.t, op))
        elif op.invoke.action == "read":
            must_have_all = op.invoke.final and op.node in core and not own_only
            writers = core if must_have_all else [op.node]
            shown = _shown(type, op, sets[op.node])
            if anomaly := _judge_read(name, op, shown, parts, sorted(trusted.intersection(writers))):
                yield anomaly
            elif judges_counters and must_have_all:
                included = {write.number for write in kept if write.end_ns < op.start_ns}
                yield from _wrong_counters(name, op, counter_ranges(writes, included, paths))


def _wrong_counters(name: str, read: Operation, ranges: dict[Path, range]) -> Iterator[Anomaly]:
    for path, allowed in ranges.items():
        value = value_at(read.result, path)
        if value is not ABSENT and value not in allowed:
            bounds = f"its updates add up to between {allowed[0]} and {allowed[-1]}"
            message = f"{name}: node {read.node} {describe((*path, VALUE), value)}, though {bounds}"
            yield Anomaly("unexplained-read", message, [read.number], {"object": name, "nodes": [read.node]})


def _judge_read(
    name: str, read: Operation, shown: dict[Any, Any], parts: dict[Any, _Part], writers: list[int]
) -> Anomaly | None:
    """Return the first part in which the read lacks the last writes of `writers`."""
    for key in {**parts, **shown}:
        last = parts[key].last(writers, read)
        values = shown.get(key) or [ABSENT]
        for value in values:
            if not parts[key].explains(value, last):
                return _anomaly(name, read, key, value, last.values())
        for write in last.values():
            if write.number in parts[key].winners and not parts[key].may_have_replaced(values, write):
                return _anomaly(name, read, key, values[0], [write])
    return None


def _written(type: str, write: Operation, paths: Collection[Path]) -> dict[Any, Written]:
    """What a write gives to each part.  `paths` has all parts of a map."""
    action, value = write.invoke.action, write.invoke.value
    if type == "ormap":
        return dict(written_parts(action, value, paths))
    wins = action == WINS.get(type)
    if type == "mvregister":
        return {WHOLE: Written(value, wins)}
    part = WHOLE if type == "ewflag" else value
    if action in ("add", "enable"):
        return {part: Written(PRESENT, wins)}
    return {part: Written(ABSENT, wins, is_permanent=type == "twopset")}


def _shown(type: str, read: Operation, state: SetState) -> dict[Any, list[Any]]:
    """The values that a read shows for each part."""
    value = read.complete.value
    if type == "mvregister":
        return {WHOLE: value}
    if type == "ewflag":
        return {WHOLE: [PRESENT if value else ABSENT]}
    if type == "ormap":
        return dict(shown_parts(value))
    state.follow(read)
    return {key: [PRESENT] for key in state.members}


def _anomaly(name: str, read: Operation, key: Any, value: Any, last: Collection[Operation]) -> Anomaly:
    if key is WHOLE:
        what = f"reads {short(read.complete.value)}"
    elif isinstance(key, tuple):
        what = describe(key, value)
    else:
        what = f"{'lacks' if value is ABSENT else 'shows'} {short(key)}"
    writes = ", ".join(f"node {op.node} last acknowledged {op.invoke.action} {short(op.invoke.value)}" for op in last)
    message = f"{name}: node {read.node} {what}, though {writes or 'no client had written this'}"
    events = [*(op.number for op in last), read.number]
    return Anomaly("unexplained-read", message, events, {"object": name, "nodes": [read.node]})


CHECKER = Checker(name=NAME, check=check, anomalies=("unexplained-read",), usual=lambda run: False)
