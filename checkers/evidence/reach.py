"""Reach: the nodes that could reach each other, and when, computed from the faults in the history.

Two nodes can reach each other while both run and no fault blocks a link between them, in either direction
(docs/specification 7).  A node can reach itself.

The history has three times of a fault.  At `injected` the harness began to apply it.  At `observed` its effect was
confirmed (on real nodes).  At `lifted` its end was confirmed.  In between, the state of a link is not known.  So there
are two views, and each checker uses the one that cannot accuse a correct node:

    surely cut        from the confirmation until the harness began to lift the fault. If that time is missing: until
                      `lifted`, less the time that the confirmation took, because lifting needs the same calls.
    surely connected  the time outside of injected .. lifted of every fault, after the run has begun

A fault that was skipped after it had begun never counts as "surely cut", and excludes "surely connected" until it was
undone.  A fault that was never lifted excludes "surely connected" for ever.  Nodes that ended by themselves do not come
back.  Slow and lossy links do not cut a node off; an argument says whether they count as connected.  Byzantine nodes
count when an answer is possible, and do not count when an answer is required.

A node that has left never comes back.  A node with a bad disk may or may not run.  A node with a twin is never surely
stopped or cut off, because a fault may hit only one of its instances.

Complexity: for each change of the faults, O(n) operations on sets of n bits for each fault in force.
Cannot see: losses without a fault, and a machine that is too busy.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Set
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

import msgspec

from checkers.evidence.link_set import LinkSet, bits
from checkers.evidence.spans import FOREVER, Condition, Span
from checkers.history import Block, FaultEntry, FaultEvent, Header, LinkBlocks


class _Probes(msgspec.Struct, frozen=True):
    """The probe settings in a plan's cluster."""

    probe_interval_ns: int
    probe_misses: int


class Barrier(NamedTuple):
    """The state from time `since` until the next barrier: nodes that do not run, and blocked links."""

    since: int
    still: set[int]
    held: Set[tuple[int, int]]


@dataclass
class _Window:
    """The times of one fault.  A time is None if the history does not have it."""

    entry: FaultEntry
    injected: int
    confirmed: int | None = None
    failed: int | None = None
    undone: int | None = None
    lifting: int | None = None
    lifted: int | None = None

    def surely(self) -> Span:
        begin = self.injected if self.confirmed is None else self.confirmed
        if self.entry.effects.for_good and self.undone is None:
            return Span(begin, FOREVER)
        if self.lifting is not None:
            return Span(begin, self.lifting)
        told = self.lifted if self.lifted is not None else self.failed
        if told is None:
            told = FOREVER if self.confirmed is not None else begin
        return Span(begin, told - (begin - self.injected))

    def possibly(self) -> Span:
        told = self.undone if self.lifted is None or self.entry.effects.for_good else self.lifted
        return Span(self.injected, FOREVER if told is None else told)


class _Change(NamedTuple):
    """What one fault does while it is in force: it stops nodes, and blocks or slows links."""

    away: Collection[int] = ()
    held: LinkSet | None = None
    slowed: LinkSet | None = None
    delay_ns: int = 0


class _State:
    """The effect of the faults that are in force at one moment.  Sets of nodes are `bits`."""

    def __init__(self, changes: Collection[_Change]) -> None:
        self.still = {node for change in changes for node in change.away}
        self.away = bits(self.still)
        self.held = LinkSet()
        self._delays: list[tuple[LinkSet, int]] = []
        for change in changes:
            if change.held is not None:
                self.held.update(change.held)
            if change.slowed is not None:
                self._delays.append((change.slowed, change.delay_ns))

    def reached(self, node: int, among: int) -> int:
        """The nodes that run, and have no blocked link to or from `node`.  A node always reaches itself."""
        apart = self.away | self.held.targets[node] | self.held.sources[node]
        return among & (~apart | 1 << node)

    def side(self, node: int, among: int) -> int:
        """The nodes that run, and that an open link in any direction joins to `node`, also by way of other nodes."""
        running = among & ~self.away
        side, unvisited = 1 << node, 1 << node
        while unvisited:
            member = unvisited.bit_length() - 1
            joined = running & ~(self.held.targets[member] & self.held.sources[member]) & ~side
            side |= joined
            unvisited = (unvisited | joined) & ~(1 << member)
        return side

    def hearing(self, node: int, among: int) -> int:
        """The nodes that are `listening`, unless `node` is stopped."""
        return 0 if node in self.still else self.listening(node, among)

    def listening(self, node: int, among: int) -> int:
        """The other nodes that run, and to which the link from `node` is not blocked."""
        return among & ~(self.away | self.held.targets[node] | 1 << node)

    def near(self, node: int, among: int, slow_ns: int) -> int:
        """The nodes to which the faults make the round trip from `node` longer by less than `slow_ns`."""
        by_delay = {0: among}
        for links, delay_ns in self._delays:
            for slowed in (links.targets[node], links.sources[node]):
                by_delay = _delayed(by_delay, slowed, delay_ns)
        return sum(nodes for delay_ns, nodes in by_delay.items() if delay_ns < slow_ns)


_Timed = tuple[Span, _Change]
_Reached = Callable[[_State, int, int], int]
_Step = tuple[int, int]


class Reach:
    """Answers questions about reachability.  `ended` has the nodes that ended by themselves, with the time."""

    def __init__(self, header: Header, faults: Iterable[tuple[int, FaultEvent]], ended: Mapping[int, int]) -> None:
        self._entries = {entry.id: entry for entry in header.faults if not entry.effects.harmless}
        self._nodes = [entry.index for entry in header.nodes]
        self._correct = {entry.index for entry in header.nodes if not entry.byzantine}
        self._twinned = {node for entry in header.faults if entry.fault == "twins" for node in entry.nodes}
        self._ended = ended
        self._windows: list[_Window] = []
        self._open: dict[str, _Window] = {}
        self._unheard: dict[bool, dict[int, list[Span]]] = {}
        self.disturbed = Condition()
        """Whether a fault that can separate nodes may be in force."""
        for number, event in faults:
            self._take(event)
            self.disturbed.set(number, bool(self._open))

    def _take(self, event: FaultEvent) -> None:
        window = self._open.get(event.fault)
        if event.stage == "injected":
            entry = self._entries.get(event.fault)
            if entry is not None:
                window = self._open[event.fault] = _Window(entry, event.t)
                self._windows.append(window)
        elif window is None:
            return
        elif event.stage == "lifted":
            window.lifting, window.lifted = event.begun, event.t
            del self._open[event.fault]
        elif event.stage == "skipped":
            window.failed = window.confirmed = window.injected
            window.undone = event.t
            del self._open[event.fault]
        elif window.confirmed is None:
            window.confirmed = event.t
        else:
            window.lifting, window.failed = event.begun, event.t  # lifting the fault failed

    def barriers(self) -> list[Barrier]:
        """The stopped nodes and blocked links after each change, without doubtful ones."""
        return [Barrier(t, state.still, state.held) for t, state in _states(self._surely())]

    def cut_off(self, size: int) -> dict[int, list[Span]]:
        """For each node, the times when it surely reached fewer than `size` nodes in total, itself included.

        A node still counts answers from before a change of the faults.  So when it has reached at least `size`
        different nodes since a span began, this span ends and a new one begins.  It does not matter whether the node
        itself ran.
        """
        return self._with_fewer(size, _State.reached)

    def on_smaller_side(self, size: int) -> dict[int, list[Span]]:
        """As `cut_off`, but a node counts all nodes of its `side`."""
        return self._with_fewer(size, _State.side)

    def _with_fewer(self, size: int, counted: _Reached) -> dict[int, list[Span]]:
        found: dict[int, list[Span]] = {node: [] for node in self._nodes}
        reached: dict[int, int] = {}  # nodes that are cut off now -> those that they reached in this span
        everyone = bits(self._nodes)
        for t, state in _states(self._surely()):
            for node, spans in found.items():
                others = counted(state, node, everyone)
                known = reached.pop(node, None)
                if known is not None and (known | others).bit_count() >= size:
                    spans[-1] = Span(spans[-1].begin, t)
                    known = None
                if others.bit_count() < size:
                    if known is None:
                        spans.append(Span(t, FOREVER))
                    reached[node] = others | (known or 0)
        return found

    def may_have_begun(self, sure: int) -> int:
        """The time when the harness began to apply the fault that surely holds from `sure` on.

        Nodes may have noticed it then.
        """
        return min((one.injected for one in self._windows if one.surely().begin == sure), default=sure)

    def unheard(self, *, impostors: bool = False) -> dict[int, list[Span]]:
        """For each node, the times when surely no running correct node could receive anything from it.

        One link that works in the direction away from the node is enough to be heard.  `impostors` run in the place of
        stopped nodes, so only the links count for them.
        """
        if impostors not in self._unheard:
            steps = self._follow(self._surely(), self._correct, _State.listening if impostors else _State.hearing)
            self._unheard[impostors] = {node: _spans(found, lambda count: count == 0) for node, found in steps.items()}
        return self._unheard[impostors]

    def connected(
        self, size: int, *, settle_ns: int = 0, slow_ns: int | None = None, but: Collection[int] = ()
    ) -> dict[int, list[Span]]:
        """For each node, the times when it surely ran and could reach at least `size` correct nodes.

        A correct node counts itself.  Nodes in `but` do not count.  After a fault, nodes count as reachable again
        `settle_ns` after it was lifted.  A link under a fault of the kind `link` counts as cut.  With `slow_ns` it only
        counts as cut if it loses frames, has a limited rate, has unknown effects, or makes the round trip longer by
        `slow_ns` or more.
        """
        changes = [(Span(-FOREVER, settle_ns), _Change(away=self._nodes))]
        for window in self._windows:
            entry, (begin, end) = window.entry, window.possibly()
            whole = entry.effects.network == "degraded" and not entry.loss and not entry.rate_kb_s
            merely_slow = slow_ns is not None and whole and entry.latency_ms > 0
            change = self._slows(entry) if merely_slow else self._stops(entry)
            changes.append((Span(begin, end + settle_ns), change))
        changes += self._endings()

        def reached(state: _State, node: int, among: int) -> int:
            if node in state.still:
                return 0
            others = state.reached(node, among)
            return others if slow_ns is None else state.near(node, others, slow_ns)

        steps = self._follow(changes, self._correct.difference(but), reached)
        return {node: _spans(found, lambda count: count >= size) for node, found in steps.items()}

    def still(self, node: int) -> list[Span]:
        """The times when `node` may have been dead or paused."""
        found = [one.possibly() for one in self._windows if one.entry.effects.may_stop and node in one.entry.nodes]
        if node in self._ended:
            found.append(Span(self._ended[node], FOREVER))
        return sorted(found)

    def calm_from(self, nodes: Collection[int], *, after: int, lasting_ns: int) -> int:
        """The first time, not before `after`, from which no fault touches these nodes for `lasting_ns`.

        Faults on links between two of the nodes count, too.
        """
        calm = after
        for begin, end in sorted(one.possibly() for one in self._windows if _touches(one.entry, nodes)):
            if begin >= calm + lasting_ns:
                break
            calm = max(calm, end)
        return calm

    def _surely(self) -> list[_Timed]:
        """The changes of everything that surely separates nodes."""
        changes = self._endings(but=self._twinned)
        for window in self._windows:
            if window.entry.effects.stops or window.entry.effects.cuts:
                changes.append((window.surely(), self._stops(window.entry, but=self._twinned)))
        return changes

    def _endings(self, but: Collection[int] = ()) -> list[_Timed]:
        return [(Span(t, FOREVER), _Change(away=(node,))) for node, t in self._ended.items() if node not in but]

    def _follow(self, changes: list[_Timed], counted: Collection[int], reached: _Reached) -> dict[int, list[_Step]]:
        """For each node, the number of nodes in `counted` that it reaches, as (time, number) for each change."""
        steps: dict[int, list[_Step]] = {node: [] for node in self._nodes}
        among = bits(counted)
        for t, state in _states(changes):
            for node, found in steps.items():
                count = reached(state, node, among).bit_count()
                if not found or found[-1][1] != count:
                    found.append((t, count))
        return steps

    def _stops(self, entry: FaultEntry, but: Collection[int] = ()) -> _Change:
        """The change that `entry` makes while it is in force: it stops nodes, or blocks links.

        A node without a network still runs, but all its links are blocked.  The fault does not hit the nodes `but`.
        """
        exposed = set(self._nodes).difference(but)
        nodes = tuple(node for node in entry.nodes if node in exposed)
        if entry.effects.may_stop:
            return _Change(away=nodes)
        if entry.effects.network == "isolated":
            from_these_nodes = LinkBlocks((Block(nodes, tuple(self._nodes)),))
            return _Change(held=LinkSet.of(from_these_nodes, among=self._nodes))
        return _Change(held=LinkSet.of(entry.links, among=exposed))

    def _slows(self, entry: FaultEntry) -> _Change:
        return _Change(slowed=LinkSet.of(entry.links, among=self._nodes), delay_ns=int(entry.latency_ms * 1e6))


def _states(changes: list[_Timed]) -> Iterator[tuple[int, _State]]:
    """(time, state from then on) for each time at which a change begins or ends."""
    moments: dict[int, list[int]] = {-FOREVER: []}
    for index, (span, _) in enumerate(changes):
        if span.end <= span.begin:
            continue
        moments.setdefault(span.begin, []).append(index)
        if span.end < FOREVER:
            moments.setdefault(span.end, []).append(index)
    in_force: dict[int, _Change] = {}
    for t in sorted(moments):
        for index in moments[t]:
            if index in in_force:
                del in_force[index]
            else:
                in_force[index] = changes[index][1]
        yield t, _State(in_force.values())


def _delayed(by_delay: dict[int, int], slowed: int, delay_ns: int) -> dict[int, int]:
    """The sets of nodes by their delay, after `delay_ns` was added to that of the nodes `slowed`."""
    after: dict[int, int] = {}
    for before_ns, nodes in by_delay.items():
        for total_ns, part in ((before_ns, nodes & ~slowed), (before_ns + delay_ns, nodes & slowed)):
            if part:
                after[total_ns] = after.get(total_ns, 0) | part
    return after


def spare_ns(header: Header) -> int:
    """How much longer round trips may become (ns) before peers that answer seem silent. 0 or less: they may already.

    An echo counts for `probe_misses` intervals after the probe was sent, and the next echo comes one interval later.
    So a round trip may take (`probe_misses` - 1) intervals.  It may take at most three quarters of the detection bound,
    which is also the value if the plan has no probe settings.
    """
    if header.quorum is None:
        return FOREVER
    most_ns = header.quorum.detection_ns * 3 // 4
    with suppress(msgspec.ValidationError):
        probes = msgspec.convert(header.plan.get("cluster"), _Probes)
        most_ns = min(most_ns, (probes.probe_misses - 1) * probes.probe_interval_ns)
    return most_ns - int(2 * header.network.latency_ms * 1e6)


def _touches(entry: FaultEntry, nodes: Collection[int]) -> bool:
    if entry.effects.may_stop or entry.effects.network == "isolated":
        return any(node in nodes for node in entry.nodes)
    return bool(LinkSet.of(entry.links, among=nodes))


def _spans(steps: list[_Step], holds: Callable[[int], bool]) -> list[Span]:
    found: list[Span] = []
    begin: int | None = None
    for t, count in steps:
        if holds(count):
            begin = t if begin is None else begin
        elif begin is not None:
            found.append(Span(begin, t))
            begin = None
    return found if begin is None else [*found, Span(begin, FOREVER)]
