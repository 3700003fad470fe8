"""Later writes: with right clocks, a write to a register wins against each write that had ended before it began.

    `earlier-write-wins`  a node that had acknowledged or shown a write shows one that had ended more than 50 ms before
                          that write began
    `blocked-write`       a node shows a value in a map again, although it had shown that value before its own write

This checker judges `lwwregister`, also inside an `ormap`.  The two writes may be on different sides of a partition.

The first rule allows for each skew that the harness has injected.  The later write may have a time that is early by the
skew of its node.  The earlier write may have the greatest time that any clock had shown, or that a Byzantine node had
signed, because its node may have seen that time.  The second rule holds under any clock.  For a register outside a map,
it is `register/overwritten`.

Not judged is a write that its node may have lost with its disk, or that a remove of its key may have taken away.

Cannot see: which of two overlapping writes wins; a wrong order that no read meets.

For maintainers: The times are the clients' and the harness's.  No time is taken from a correct node.  Complexity:
O(log n + skews squared) a read and register.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator
from itertools import accumulate
from typing import Any, NamedTuple

from checkers.checker import Checker, ObjectOptions
from checkers.evidence.byzantine_writes import byzantine_writes
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import FOREVER, Span
from checkers.evidence.wall_clocks import WallClocks
from checkers.types.data_type import place_in_time
from checkers.verdict import Anomaly, CheckResult, result
from checkers.words import duration, short

NAME = "later_writes"
REGISTER, MAP = "lwwregister", "ormap"
JUDGED = (REGISTER, MAP)
OFFER = "timestamps"
MARGIN_NS = 50_000_000
"""For timestamps in whole milliseconds, and for a real wall clock that is being adjusted."""

Keys = tuple[str, ...]
"""The keys that lead to a register through nested maps.  It is empty if the object is the register."""
Value = tuple[type, Any]


class _Greatest:
    """The greatest of some numbers that became known one after the other."""

    def __init__(self, numbers: list[tuple[int, int]]) -> None:
        """`numbers` has pairs of a time and a number."""
        numbers = sorted(numbers)
        self._times = [t for t, _ in numbers]
        self._greatest = list(accumulate((number for _, number in numbers), max))

    def before(self, t: int) -> int:
        count = bisect_left(self._times, t)
        return self._greatest[count - 1] if count else -FOREVER


class _Had(NamedTuple):
    """A node has had `value`, as its answer to `proof` shows.  The value's write has a time of at least `least`."""

    least: int
    value: Any
    write: Operation
    proof: Operation


class _Node:
    """What one node is known to have had of one register, in the order of its answers."""

    def __init__(self) -> None:
        self.first_shown: dict[Value, Operation] = {}
        self._times: list[int] = []
        self._latest: list[_Had] = []
        self._own: list[_Had | None] = []

    def add(self, had: _Had) -> None:
        latest, own = self.before(FOREVER)
        self._times.append(had.proof.end_ns)
        self._latest.append(had if latest is None or had.least > latest.least else latest)
        self._own.append(had if had.proof.writes else own)

    def before(self, t: int) -> tuple[_Had | None, _Had | None]:
        """Return the write with the greatest time, and the node's own last write."""
        count = bisect_left(self._times, t)
        return (self._latest[count - 1], self._own[count - 1]) if count else (None, None)


def check(evidence: Evidence, options: ObjectOptions) -> CheckResult:
    """The checkers of the types say whether there were enough writes and reads."""
    types = {entry.name: entry.type for entry in evidence.header.objects if entry.type in JUDGED}
    times = _Times(evidence)
    anomalies: list[Anomaly] = []
    for name in options.chosen(types):
        anomalies += _Judge(evidence, times, name, types[name]).anomalies()
    return result(NAME, anomalies)


class _Times:
    """Bounds on the time that a node may have given to a write, on the harness's clock."""

    def __init__(self, evidence: Evidence) -> None:
        self._clocks, self._correct = WallClocks(evidence), evidence.correct
        byzantine = {entry.index for entry in evidence.header.nodes} - evidence.correct
        reporting = evidence.nodes_under("byzantine", "twins") - evidence.nodes_under("liar", "lie") - evidence.lossy
        signed = [] if byzantine <= reporting else [(-FOREVER, FOREVER)]
        for commit in evidence.told("committed"):
            if commit.node not in byzantine:
                continue
            for number, operation in enumerate(commit.data["operations"]):
                if operation["type"] in JUDGED:
                    ahead_ns = place_in_time(operation, number, commit.data).time[0] * 1000 - commit.event.wall
                    signed.append((commit.t, self._clocks.latest(commit.t) + ahead_ns))
        self._signed = _Greatest(signed)

    def least(self, write: Operation) -> int:
        if write.node not in self._correct:
            return -FOREVER
        return self._clocks.earliest(write.node, Span(write.start_ns, write.over_by))

    def most(self, over_by: int) -> int:
        """For a write that had taken effect by then."""
        return max(self._clocks.latest(over_by), self._signed.before(over_by + 1))


class _Judge:
    """Judges the reads of one object."""

    def __init__(self, evidence: Evidence, times: _Times, name: str, type: str) -> None:
        self._evidence, self._times, self._name, self._type = evidence, times, name, type
        self._finished, unfinished = evidence.on(name)
        self._writes: dict[tuple[Keys, Value], list[Operation]] = defaultdict(list)
        self._nodes: dict[tuple[Keys, int], _Node] = defaultdict(_Node)
        removes: dict[Keys, list[tuple[int, int]]] = defaultdict(list)
        for op in (*self._finished, *unfinished, *byzantine_writes(evidence, name, type)):
            if op.writes and op.outcome != "fail":
                keys, inner_type, value = _innermost(type, op)
                if inner_type == REGISTER:
                    self._writes[keys, _key(value)].append(op)
                elif inner_type == MAP:
                    removes[(*keys, value)].append((op.start_ns, op.over_by))
        self._ends_of_removes = {keys: _Greatest(spans) for keys, spans in removes.items()}

    def anomalies(self) -> Iterator[Anomaly]:
        for op in self._finished:
            if not op.ok or op.node not in self._evidence.correct:
                continue
            if op.writes:
                keys, inner_type, value = _innermost(self._type, op)
                if inner_type == REGISTER:
                    self._nodes[keys, op.node].add(_Had(self._times.least(op), value, op, op))
            elif op.action == "read":
                for keys, value in _shown(self._type, op.result):
                    if anomaly := self._judge(op, keys, value):
                        yield anomaly

    def _judge(self, read: Operation, keys: Keys, value: Any) -> Anomaly | None:
        node = self._nodes[keys, read.node]
        writes = self._writes.get((keys, _key(value)), [])
        writes = [write for write in writes if write.start_ns < read.end_ns]
        if not writes:  # other checkers report that
            return None
        latest, own = node.before(read.start_ns)
        first_read = node.first_shown.setdefault(_key(value), read)
        if first_read is read:
            earliest = min(writes, key=self._times.least)
            node.add(_Had(self._times.least(earliest), value, earliest, read))
        last = max(writes, key=lambda write: write.over_by)
        over_by = last.over_by
        if len(writes) == 1:  # a read has shown that it took effect, even if its outcome is unknown
            over_by = min(over_by, first_read.end_ns)
        shows = f"{self._name}{''.join(f'[{key!r}]' for key in keys)}: node {read.node} reads {short(value)}"
        data = {"object": self._name, "nodes": [read.node], "value": value}
        was_shown_before = own is not None and max(over_by, first_read.end_ns) < own.write.start_ns
        if keys and own and was_shown_before and self._still_has(own, keys, read, since=first_read):
            message = f"{shows}, though it had replaced it by {short(own.value)}"
            return Anomaly("blocked-write", message, [first_read.number, own.write.number, read.number], data)
        if latest is None or latest.least <= self._times.most(over_by) + MARGIN_NS:
            return None
        if not self._still_has(latest, keys, read, since=latest.proof):
            return None
        gap = duration((latest.write.start_ns - over_by) / 1e9)
        message = f"{shows}, though it had {short(latest.value)}, whose write began {gap} after that write had ended"
        events = sorted({last.number, latest.write.invoked_at, latest.proof.number, read.number})
        return Anomaly("earlier-write-wins", message, events, data)

    def _still_has(self, had: _Had, keys: Keys, read: Operation, *, since: Operation) -> bool:
        """Whether neither a remove nor a fault can have taken away what the node had from `since` until `read`."""
        for length in range(1, len(keys) + 1):
            ends = self._ends_of_removes.get(keys[:length])
            if ends is not None and ends.before(read.end_ns + 1) >= had.write.start_ns:
                return False
        wipes = self._evidence.wipes
        if wipes.within(read.node, since.start_ns, read.end_ns) or wipes.untold(read.end_ns, read.node):
            return False
        if since.writes or read.node not in self._evidence.nodes_with(lambda effects: effects.may_kill):
            return True
        # A node may show another node's write before it has stored that write.
        stops = self._evidence.reach.still(read.node)
        return not any(stop.begin <= read.end_ns and since.start_ns <= stop.end for stop in stops)


def _innermost(type: str, write: Operation) -> tuple[Keys, str, Any]:
    """Return the keys, the type and the value of the operation inside all updates of maps."""
    keys: Keys = ()
    action, value = write.action, write.value
    while type == MAP and action == "update":
        key, type, action, value = value
        keys += (key,)
    return keys, type, value


def _shown(type: str, value: Any, keys: Keys = ()) -> Iterator[tuple[Keys, Any]]:
    """Yield the value of each register in the result of a read."""
    if type == REGISTER and isinstance(value, int | str):
        yield keys, value
    elif type == MAP and isinstance(value, dict):
        for name, inner in value.items():
            key, _, inner_type = name.rpartition(":")
            yield from _shown(inner_type, inner, (*keys, key))


def _key(value: Any) -> Value:
    return type(value), value


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=("earlier-write-wins", "blocked-write"),
    options=ObjectOptions,
    usual=lambda run: False,
)
