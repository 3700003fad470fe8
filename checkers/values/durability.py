"""Durability: no acknowledged write is lost, and no removed element comes back.

    `lost-write`   a core node acknowledged an add, and the final read of a core node lacks the element.  No remove can
                   explain this, because every remove had ended before the add began.
    `resurrected`  a node acknowledged a remove, and a later read of this node shows the element again.  No add can
                   explain this, because this node had acknowledged every add before the remove began.  After a remove
                   on a core node, it is also an anomaly if another core node drops the element and has it again in its
                   final read.
    `lost-remove`  after such a remove, the final read of another core node has the element, and no read shows that the
                   remove ever arrived there.

In a batch, each operation counts as acknowledged before the next begins.  A write may be lost with a wiped disk if all
this is true:

    - Each core node that acknowledged the add was wiped later, or restored from an earlier copy.
    - No core node shows the element at the end.
    - Either no core node that kept its disk has ever shown the element, or a client asked to remove it.

Such a loss is only counted, unless `wipe_excuses` is false.  This holds for stable writes, too; the checker `quorum`
demands more of them.  If a final read is missing, the result is never valid.  A node that was ever wiped is not judged
for its removes.  On a machine without an idle CPU, a write or a remove that only some core nodes lack may be
late, and the result is unknown.

Cannot see: counters (see `counter`); a write that is lost and written again; a resurrection that an unseen add of
another node could explain.

For maintainers: Definition: docs/specification/byzantine.md, "What the checkers verify"; the rule for removes is that
of the observed-remove set, Shapiro et al., INRIA RR-7506 (2011), specification 15.  `Elements.protected` says which
adds no remove can explain.  Complexity: O(1) a change.
"""

from __future__ import annotations

from typing import NamedTuple

from checkers.checker import Checker, Options
from checkers.evidence.elements import Elements, SetState
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import FOREVER
from checkers.history import Element
from checkers.traits import Traits
from checkers.verdict import Anomaly, CheckResult, Reason, no_final_read, result
from checkers.words import nodes, nodes_that, short

NAME = "durability"
REASONS_SHOWN = 20


class DurabilityOptions(Options, frozen=True, kw_only=True):
    """`wipe_excuses`: whether a write may be lost if it was only on disks that were wiped."""

    wipe_excuses: bool = True


class _Shown(NamedTuple):
    """The last read that showed an element: the time of its invocation, and the event of its answer."""

    invoked: int
    event: int


class _Object:
    """One set object: its writes, and the elements that each node's reads show."""

    def __init__(self, evidence: Evidence, name: str) -> None:
        self.name = name
        self.writes: Elements = evidence.writes[name]
        self.states: dict[int, SetState] = {}
        # node -> element -> the last read that showed it, for elements that later reads lack
        self.last_shown: dict[int, dict[Element, _Shown]] = {}
        self.dropped_at: dict[tuple[int, Element], int] = {}  # the event of the node's last read that dropped it
        self.final: dict[int, tuple[int, frozenset[Element]]] = {}
        for one in evidence.on(name)[0]:
            if one.invoke.action == "read" and one.ok:
                self._on_read(one)

    def _on_read(self, operation: Operation) -> None:
        node = operation.node
        state = self.states.setdefault(node, SetState())
        before = _Shown(state.last_invoked, state.last_event)
        dropped = state.follow(operation).drop
        self.last_shown.setdefault(node, {}).update(dict.fromkeys(dropped, before))
        self.dropped_at.update(((node, element), operation.number) for element in dropped)
        if operation.invoke.final:
            self.final[node] = (operation.number, frozenset(state.members))


def check(evidence: Evidence, options: DurabilityOptions) -> CheckResult:
    """Report lost writes and resurrections.  Never valid without all final reads, or without an acknowledged write."""
    anomalies: list[Anomaly] = []
    unknown: list[Reason] = []
    excused = 0
    for name in evidence.writes:
        found = _Object(evidence, name)
        missing = evidence.unread(name, found.final)
        if missing:
            unknown.append(no_final_read(name, missing))
        for element, adds in found.writes.adds.items():
            lost = _lost(evidence, found, element, adds)
            if lost is not None and options.wipe_excuses and _went_with_disks(evidence, found, element, adds):
                excused += 1
            elif lost is not None and evidence.too_busy and lost.data["nodes"] != evidence.header.core:
                unknown.append(evidence.too_busy.about(lost.message))
            elif lost is not None:
                anomalies.append(lost)
        for element, removes in found.writes.removes.items():
            for anomaly in _resurrected(evidence, found, element, removes):
                if evidence.too_busy and anomaly.name == "lost-remove":
                    unknown.append(evidence.too_busy.about(anomaly.message))
                else:
                    anomalies.append(anomaly)
    sets = evidence.writes.keys()
    writes = sum(one.invoke.object in sets and one.writes and one.ok for one in evidence.operations)
    if not writes:
        unknown.append("no write to a set was acknowledged")
    return result(
        NAME, anomalies, unknown=unknown[:REASONS_SHOWN], figures={"writes": writes, "excused_by_wipe": excused}
    )


def _vouched(evidence: Evidence, found: _Object, element: Element, adds: list[Operation]) -> list[Operation]:
    """The adds that core nodes acknowledged and that no remove can have removed, so they must not be lost."""
    return [add for add in adds if add.ok and add.node in evidence.vouching and found.writes.protected(element, add)]


def _lost(evidence: Evidence, found: _Object, element: Element, adds: list[Operation]) -> Anomaly | None:
    finals = [(node, *found.final[node]) for node in evidence.header.core if node in found.final]
    lacking = [(node, event) for node, event, members in finals if element not in members]
    vouched = _vouched(evidence, found, element, adds) if lacking else []
    if not vouched:
        return None
    absent = [node for node, _ in lacking]
    said = (
        f"{found.name}: element {short(element)}, acknowledged by node {vouched[0].node}, is absent from the "
        f"final reads of {nodes(absent)}"
    )
    if holders := [node for node, _, members in finals if element in members]:
        said += f"; {nodes_that(holders, 'has', 'have')} it"
        had_it = {add.node for add in vouched} | {node for node in absent if element in found.last_shown.get(node, {})}
        if had_it.isdisjoint(absent):
            said += f", but no read shows that it ever reached {nodes(absent)}"
    events = [vouched[0].number, *(event for _, event in lacking)]
    return Anomaly("lost-write", said, events, {"object": found.name, "element": element, "nodes": absent})


def _went_with_disks(evidence: Evidence, found: _Object, element: Element, adds: list[Operation]) -> bool:
    """Whether the adds that must not be lost were only on wiped disks, and no core node has the element."""
    on_wiped = (evidence.wipes.may_lose(add) for add in _vouched(evidence, found, element, adds))
    finals = (found.final[node][1] for node in evidence.header.core if node in found.final)
    return all(on_wiped) and not any(element in one for one in finals) and not _held_elsewhere(evidence, found, element)


def _held_elsewhere(evidence: Evidence, found: _Object, element: Element) -> bool:
    """Whether a core node has shown `element` and then kept its disk.

    If a client asked to remove the element, an earlier add may have been shown, so the answer is False.
    """
    if found.writes.removes.get(element):
        return False
    shown = [(node, found.last_shown.get(node, {}).get(element)) for node in evidence.header.core]
    return any(one is not None and not evidence.wipes.within(node, one.invoked, FOREVER) for node, one in shown)


def _resurrected(evidence: Evidence, found: _Object, element: Element, removes: list[Operation]) -> list[Anomaly]:
    if element in found.writes.by_liars:  # a Byzantine member may have added it again
        return []
    adds = found.writes.adds.get(element, [])
    for remove in removes:
        if not remove.ok or evidence.wipes.kept_until(remove.node) <= remove.complete.t:
            continue
        if not all(add.node == remove.node and add.comes_before(remove) for add in adds):
            continue
        shown = _shown_after(evidence, found, element, remove)
        if shown is not None:
            node, event = shown
            back = node == remove.node or found.dropped_at.get((node, element), 0) > remove.invoked_at
            how = "shows it again" if back else "still has it at the end: no read shows that the remove arrived there"
            said = (
                f"{found.name}: element {short(element)} was removed by node {remove.node}, which had seen every "
                f"add of it, and node {node} {how}"
            )
            data = {"object": found.name, "element": element, "nodes": [node]}
            return [Anomaly("resurrected" if back else "lost-remove", said, [remove.number, event], data)]
    return []


def _shown_after(evidence: Evidence, found: _Object, element: Element, remove: Operation) -> tuple[int, int] | None:
    """(node, event) of a read after `remove` that still shows the element.  None if there is none."""
    state = found.states.get(remove.node)
    if state is not None:
        shown = found.last_shown[remove.node].get(element)
        if element in state.members:
            shown = _Shown(state.last_invoked, state.last_event)
        if shown is not None and shown.invoked > remove.complete.t:
            return remove.node, shown.event
    for node in evidence.header.core if remove.node in evidence.vouching else ():
        event, members = found.final.get(node, (-1, frozenset()))
        if element in members:
            return node, event
    return None


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=("lost-write", "resurrected", "lost-remove"),
    options=DurabilityOptions,
    usual=lambda run: run.judged_by(NAME),
    traits=Traits(under_any_fault=True),
)
