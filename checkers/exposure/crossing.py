"""Crossing: finds values that reached a node although the faults in force blocked every way.

Then a fault did not hold.  A read shows a value on one node.  Each write of that value began on some node, at some
time.  Until the read was answered, the value can have travelled over every link that no fault surely blocked at that
moment (`evidence.reach`), in the link's own direction and through any number of nodes.  If this explains no write, the
mesh has another way than its links.

A value that clients wrote on both sides therefore proves nothing: the evidence is in values that one side wrote.

In doubt there was a way.  A paused node can be reached, because its machine may still receive and send.  A write counts
from its beginning, whatever its outcome.  Reads of Byzantine nodes are not judged, and the commits that they
report may have been sent at any time.

A counter does not show where its value comes from.  But it is at most the sum of all increments that had a way there,
and at least that of all decrements.  Types that show neither elements nor a number are not judged.

Complexity: O(w log w) for the writes, and O(n log w) for each counter read and each element that a node first shows
while a fault is in force.  Cannot see: increments and decrements that hide each other.
"""

from __future__ import annotations

from bisect import bisect_right
from itertools import accumulate
from typing import Any, NamedTuple

from msgspec import Struct

from checkers.evidence.evidence import Evidence
from checkers.evidence.link_set import LinkSet
from checkers.evidence.reach import Barrier
from checkers.evidence.spans import FOREVER
from checkers.history import Element, as_set_read
from checkers.types import TYPES

_SIGNS = {"increment": 1, "decrement": -1}
_TAKEN = {"add", *_SIGNS}


class _Write(Struct, gc=False):
    t: int
    node: int


class _Sums:
    """What the changes of a counter on one node add up to: all decrements, and all increments, until some time."""

    def __init__(self, changes: list[tuple[int, int]]) -> None:
        changes.sort()
        self._times = [t for t, _ in changes]
        self._least = [0, *accumulate(min(by, 0) for _, by in changes)]
        self._most = [0, *accumulate(max(by, 0) for _, by in changes)]

    def until(self, t: int) -> tuple[int, int]:
        count = bisect_right(self._times, t)
        return self._least[count], self._most[count]


class Shown(NamedTuple):
    """A read on `node` shows a new element, which the node's previous read did not show.

    For a counter, `element` is the value that the read shows.
    """

    object: str
    element: Element
    node: int
    t: int
    event: int


class _Writes:
    """The node and time of each write, including the writes that Byzantine nodes report."""

    def __init__(self, evidence: Evidence) -> None:
        self.of: dict[tuple[str, Element], list[_Write]] = {}
        self._changes: dict[str, dict[int, list[tuple[int, int]]]] = {}
        for operation in (*evidence.operations, *evidence.unfinished):
            invoke = operation.invoke
            if invoke.action in _TAKEN:
                self._take(invoke.object, invoke.action, invoke.value, _Write(invoke.t, invoke.node))
        for told in evidence.told("committed"):
            for one in told.data.get("operations", ()) if told.node not in evidence.correct else ():
                # The node may have sent the commit long before it reported it.
                value = TYPES[one["type"]].asked(one)
                self._take(one["object"], one["action"], value, _Write(-FOREVER, told.node))
        self.sums = {
            name: {node: _Sums(changes) for node, changes in by_node.items()} for name, by_node in self._changes.items()
        }

    def _take(self, object: str, action: str, value: Any, write: _Write) -> None:
        if action == "add":
            self.of.setdefault((object, value), []).append(write)
        elif action in _SIGNS:
            changes = self._changes.setdefault(object, {}).setdefault(write.node, [])
            changes.append((write.t, _SIGNS[action] * value))


def crossings(evidence: Evidence, *, clients_dial: bool = False) -> list[Shown]:
    """The shown values that had no way to their node.  Values that were never written are left to other checkers."""
    barriers = evidence.reach.barriers()
    if clients_dial:  # the client of a stopped node still uses the node's links
        barriers = [barrier._replace(still=set()) for barrier in barriers]
    ways = Ways([entry.index for entry in evidence.header.nodes], barriers)
    writes = _Writes(evidence)
    sets, numbers = {*evidence.objects("elements")}, {*evidence.objects("number")}
    elements: list[Shown] = []
    totals: list[Shown] = []
    for one in evidence.operations:
        if one.invoke.action != "read" or not one.ok or one.node not in evidence.correct:
            continue
        if not evidence.reach.disturbed.after(one.number):
            continue
        name, t = one.invoke.object, one.complete.t
        if name in sets:
            for element in as_set_read(one.complete.value).add:
                shown = Shown(name, element, one.node, t, one.number)
                sources = writes.of.get((name, element), [])
                if name in evidence.writes and element in evidence.writes[name].by_liars:
                    continue
                if sources and not any(ways.lead(source.node, one.node, source.t, t) for source in sources):
                    elements.append(shown)
        elif name in numbers:
            shown = Shown(name, one.complete.value, one.node, t, one.number)
            if not _is_possible(shown, writes.sums.get(name, {}), ways):
                totals.append(shown)
    return elements + totals


def _is_possible(one: Shown, sums: dict[int, _Sums], ways: Ways) -> bool:
    """Whether the changes that had a way to the node can add up to this value.

    True, too, if even all changes together cannot: `counter` reports that.
    """
    came = [of.until(ways.latest(node, one.node, one.t)) for node, of in sums.items()]
    everything = [of.until(one.t) for of in sums.values()]
    value = int(one.element)
    return _is_within(value, came) or not _is_within(value, everything)


def _is_within(value: int, ranges: list[tuple[int, int]]) -> bool:
    return sum(least for least, _ in ranges) <= value <= sum(most for _, most in ranges)


class Ways:
    """Tells whether the faults left a value a way between two nodes.

    A set of nodes is an integer with one bit a node.
    """

    def __init__(self, nodes: list[int], barriers: list[Barrier]) -> None:
        self._everywhere = sum(1 << node for node in nodes)
        self._since = [one.since for one in barriers]
        self._ends = [-FOREVER - 1, *self._since[1:], FOREVER]
        # nodes that do not run, and the nodes that each node's links lead to
        self._steps: list[tuple[int, dict[int, int]]] = []
        for one in barriers:
            held = one.held if isinstance(one.held, LinkSet) else LinkSet.of(one.held, among=nodes)
            links = {node: self._everywhere & ~held.targets[node] for node in nodes}
            self._steps.append((sum(1 << node for node in one.still), links))
        self._known: dict[tuple[int, int, int], int] = {}

    def lead(self, source: int, target: int, since: int, until: int) -> bool:
        """False if faults surely blocked every way from `source` to `target` between `since` and `until`."""
        return since <= self.latest(source, target, until)

    def latest(self, source: int, target: int, until: int) -> int:
        """The last time at which a value on `source` still had a way to `target` by time `until`.

        Between two changes of the faults nothing is exact, so it is the time of the next change.
        """
        if source == target:
            return FOREVER
        last = bisect_right(self._since, until)
        key = (source, target, last)
        if key not in self._known:
            leads = (first for first in reversed(range(last)) if self._spread(1 << source, first, last) >> target & 1)
            self._known[key] = self._ends[next(leads, -1) + 1]
        return self._known[key]

    def _spread(self, arrived: int, first: int, last: int) -> int:
        """All nodes that a value can reach from the nodes `arrived`, from step `first` until before step `last`.

        `taken` are the nodes that have run since the value arrived there, and can have sent it on.
        """
        taken = 0
        for still, links in self._steps[first:last]:
            if arrived == self._everywhere:
                break
            taken |= arrived & ~still
            todo = taken
            while todo and arrived != self._everywhere:
                node = todo.bit_length() - 1
                fresh = links[node] & ~arrived
                arrived |= fresh
                taken |= fresh & ~still
                todo = (todo ^ 1 << node) | fresh & ~still
        return arrived
