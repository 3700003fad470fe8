"""set_full: a set shows each added element once and keeps it, and shows no element that was not added.

This checker judges a `gset` or an `orset`, like Jepsen's `set-full`.  An element is known from the first
acknowledgement of its add, or from the first read that shows it.  Elements that a client asked to remove are left out,
because a node may rightly lack them.

    `lost`                an element is missing, and no remove can explain this.  Either it was known and a core node's
                          final read lacks it, or a node showed it and a later read of that node lacks it.
    `phantom`             an element was shown before a client had begun to add it
    `duplicate`           a read has an element more than once
    `failed-but-visible`  an element was shown, and every add of it that had begun by then failed
    `stale-read`          with `fresh_reads`: a read lacks what any node had acknowledged or shown before it began

An element may be lost if it was added through a node that then lost its disk, and no final read has it.

Unknown: a node no longer shows an element after a kill, and the history does not say whether its disk was lost.

Cannot see: an element that a node loses and regains between two reads; which of two concurrent adds of one element a
read shows.

For maintainers: For each element that was added to a gset or an orset, the checker decides whether it is stable, lost
or never read, and how long each node did not show it.  The idea and the words are those of `jepsen.checker/set-full`,
with these changes: outcomes are per node (`by_node`), too; an element that no client added is a phantom; every
duplicate counts; an element whose add failed must stay invisible; and staleness is measured in nanoseconds.

Of two reads, the later is the one that was invoked after the other was answered.  Reads that overlap are not compared.
A remove that began (ok or unknown) before a read was answered excuses a missing element.  An add must be in the final
reads only if no remove can have come after it (`Elements.protected`), and if a core node acknowledged or showed it,
because other nodes may stay cut off.  A node that lost its disk starts again.  If an element was added through such a
node and is absent from *every* final read, it was lost with the disk, and counts as excused.

The staleness of a node is the time from when an element is known to the invocation of the node's last read that still
lacked it.  Complexity: O(1) for each change of a node's set, so a read costs what it changed, not what it shows.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Any, NamedTuple

from checkers.checker import Checker, ObjectOptions, ReadOptions
from checkers.evidence.elements import SetState
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.history import Element
from checkers.values.fresh_reads import STALE_READ, WENT_BACK, stale_set_reads, went_back_notes
from checkers.verdict import Anomaly, CheckResult, Doubt, Reason, no_final_read, percentiles_ms, result
from checkers.words import nodes, short

NAME = "set_full"
WORST_SHOWN = 5


class _Stale(NamedTuple):
    """An element that a node showed late."""

    by_ns: int
    node: int
    object: str
    element: Element


class _Gone(NamedTuple):
    """An element that a node no longer shows: the time since which it had shown it, and the last event that did."""

    since: int
    event: int


def check(evidence: Evidence, options: ObjectOptions) -> CheckResult:
    """Judge each element.  Never valid if a core node's final read is missing, or nothing was added to any set."""
    stale_reads = isinstance(options, ReadOptions) and options.stale_reads
    sets = [_Set(evidence, name, stale_reads) for name in options.chosen(evidence.writes)]
    unknown: list[Reason] = []
    figures: dict[str, Any] = {"reads": sum(one.reads for one in sets)}
    for one in sets:
        one.follow()
        unknown += one.unsettled[:WORST_SHOWN]
        if isinstance(options, ReadOptions) and options.fresh_reads:
            one.anomalies += stale_set_reads(evidence, one.name)
        elif one.went_back:
            figures.setdefault(WENT_BACK, one.went_back)
        missing = evidence.unread(one.name, one.final)
        if missing:
            unknown.append(no_final_read(one.name, missing))
        figures[one.name] = one.conclude()
        unknown += one.late[:WORST_SHOWN]
        figures.setdefault("by_node", {})[one.name] = one.by_node()
    if not any(one.writes.adds for one in sets):
        names = ", ".join(one.name for one in sets)
        unknown.append(f"{names}: nothing was ever added" if sets else "there is no set to judge")
    figures.update(_staleness(sets))
    anomalies = [found for one in sets for found in one.anomalies]
    return result(NAME, anomalies, unknown=unknown, notes=went_back_notes(figures), figures=figures)


def _staleness(sets: list[_Set]) -> dict[str, Any]:
    figures: dict[str, Any] = {}
    everything: list[int] = []
    for node in sorted({node for one in sets for node in one.staleness}):
        values = [value for one in sets for value in one.staleness.get(node, ())]
        figures.setdefault("stale_by_node", {})[node] = percentiles_ms("stale", values)
        everything += values
    figures.update(percentiles_ms("stale", everything))
    stalest = sorted((late for one in sets for late in one.stalest), key=lambda late: -late.by_ns)[:WORST_SHOWN]
    if stalest:
        figures["stalest"] = [
            {"element": late.element, "object": late.object, "node": late.node, "ms": late.by_ns / 1e6}
            for late in stalest
        ]
    return figures


class _Set:
    """One set.  `follow` judges each read, then `conclude` compares adds and final reads."""

    def __init__(self, evidence: Evidence, name: str, stale_reads: bool) -> None:
        self._stale_reads = stale_reads
        self.name = name
        self.writes = evidence.writes[name]
        self.anomalies: list[Anomaly] = []
        self.unsettled: list[str] = []  # elements that may have been lost with a disk in a kill
        self.late: list[Doubt] = []  # elements that a busy machine may have kept from some nodes
        self.went_back = ""  # with stale reads: the first one that lacks what its node had shown
        self._too_busy = evidence.too_busy
        self.final: dict[int, tuple[int, frozenset[Element]]] = {}  # node -> event and elements of its final read
        self.staleness: dict[int, list[int]] = {}
        self.stalest: list[_Stale] = []
        self._operations = [one for one in evidence.on(name)[0] if one.ok]
        self._core, self._vouching = evidence.header.core, evidence.vouching
        self._wipes = evidence.wipes
        self._known: dict[Element, int] = {}
        self._states: dict[int, SetState] = {}
        self._ever_shown: dict[Element, bool] = {}  # element -> whether a core node has shown it
        self._shown_by: dict[int, set[Element]] = {}
        self._stale_on: Counter[int] = Counter()
        # node -> elements that are missing in a read that overlapped the one with them
        self._doubtful: dict[int, dict[Element, _Gone]] = {}

    @property
    def reads(self) -> int:
        return sum(one.invoke.action == "read" for one in self._operations)

    def follow(self) -> None:
        """Go through the operations in order, and judge each read."""
        for operation in self._operations:
            if operation.invoke.action == "read":
                self._on_read(operation)
            elif operation.invoke.action == "add":
                self._known.setdefault(operation.invoke.value, operation.complete.t)

    def _on_read(self, operation: Operation) -> None:
        node = operation.node
        state = self._states.setdefault(node, SetState())
        before_event, before_invoked = state.last_event, state.last_invoked
        change = state.follow(operation)
        if operation.invoke.final:
            self.final[node] = (operation.number, frozenset(state.members))
        for element, further in Counter(change.twice).items():
            said = f"stands more than once in a read of node {node}"
            events = [*self._adds_before(element, operation), operation.number]
            self._found("duplicate", element, said, events, nodes=[node], copies=further + 1)
        self._appear(operation, change.add, before_invoked)
        if not self.went_back:
            self._vanish(operation, self._gone(operation, state, before_event))

    def _adds_before(self, element: Element, read: Operation) -> list[int]:
        """The events of the last adds that can have made the copies in `read`.  Even a refused add can."""
        adds = [*self.writes.adds.get(element, ()), *self.writes.failed_adds.get(element, ())]
        events = (add.number if add.number < read.number else add.invoked_at for add in adds)
        return sorted(event for event in events if event < read.number)[-WORST_SHOWN:]

    def _gone(self, operation: Operation, state: SetState, before: int) -> dict[Element, _Gone]:
        """The elements that this read lacks and an earlier read of the node showed.

        If the two reads overlapped, the element is doubtful until a later read decides.
        """
        node, begun = operation.node, operation.invoke.t
        gone = {one: shown for one, shown in self._doubtful.get(node, {}).items() if one not in state.members}
        gone.update((element, _Gone(since, before)) for element, since in state.dropped.items())
        self._doubtful[node] = {element: shown for element, shown in gone.items() if shown.since > begun}
        return {element: shown for element, shown in gone.items() if shown.since <= begun}

    def _vanish(self, operation: Operation, gone: dict[Element, _Gone]) -> None:
        """Report missing elements that no remove and no wipe explains."""
        node, now = operation.node, operation.complete.t
        for element, (since, before) in gone.items():
            if self.writes.removable_before(element, operation.number) or self._wipes.within(
                node, since, now, had_by=since
            ):
                continue
            said = f"was shown by node {node} and then was not, though no client removed it"
            if self._stale_reads:
                self.went_back = f"{self.name}: element {short(element)} {said}"
            elif self._wipes.untold(now):
                why = "a kill may explain it, if the disk was lost"
                self.unsettled.append(f"{self.name}: element {short(element)} {said}; {why}")
            else:
                self._found("lost", element, said, [before, operation.number], nodes=[node])

    def _appear(self, operation: Operation, fresh: list[Element], before_invoked: int) -> None:
        """Report elements that no client had begun to add, and measure how late the node shows the others.

        This read shows the elements in `fresh`, and the node's previous read did not.  That one was invoked at
        `before_invoked`.
        """
        node, now, known = operation.node, operation.complete.t, self._known
        any_removes = bool(self.writes.removes or self.writes.failed_removes)
        staleness = self.staleness.setdefault(node, [])
        for element in fresh:
            since = known.get(element)
            if since is None:
                known[element] = now
                if not self.writes.added_before(element, operation.number):
                    said = f"is shown by node {node} though no client had begun to add it"
                    self._found("phantom", element, said, [operation.number], nodes=[node])
            elif any_removes and self.writes.remove_asked_before(element, operation.number):
                continue
            elif before_invoked > since:
                self._stale_on[node] += 1
                staleness.append(before_invoked - since)
                self._keep_stalest(_Stale(before_invoked - since, node, self.name, element))
            else:
                staleness.append(0)
        self._shown_by.setdefault(node, set()).update(fresh)
        if node in self._vouching:
            self._ever_shown.update(dict.fromkeys(fresh, True))
        else:
            for element in fresh:
                self._ever_shown.setdefault(element, False)

    def _keep_stalest(self, late: _Stale) -> None:
        if len(self.stalest) < WORST_SHOWN or late.by_ns > self.stalest[-1].by_ns:
            self.stalest = sorted([*self.stalest, late], key=lambda one: -one.by_ns)[:WORST_SHOWN]

    def conclude(self) -> dict[str, int]:
        """Compare the adds with the final reads.  Returns the number of elements for each outcome."""
        answered = [node for node in self._core if node in self.final]
        vanished = {one.data["element"] for one in self.anomalies if one.name == "lost"}
        self._judge_failed()
        counts = {"elements": len(self.writes.adds), "stable": 0, "lost": 0, "never_read": 0, "excused_by_wipe": 0}
        for element, adds in self.writes.adds.items():
            lacking = [node for node in answered if element not in self.final[node][1]]
            vouched = self._vouched(element, adds) if lacking else []
            everywhere = len(lacking) == len(answered) and element not in vanished
            if not lacking:
                counts["stable"] += bool(self.final)
            elif vouched and everywhere and self._gone_with_disks(vouched):
                counts["excused_by_wipe"] += 1
            elif vouched and self._too_busy and lacking != self._core:
                self.late.append(self._too_busy.about(f"{self.name}: {nodes(lacking)}: no element {short(element)}"))
            elif vouched:
                counts["lost"] += 1
                said = f"is absent from the final reads of {nodes(lacking)}, and no remove explains it"
                events = [*(add.number for add in vouched), *(self.final[node][0] for node in lacking)]
                self._found("lost", element, said, events, nodes=lacking)
            counts["never_read"] += element not in self._ever_shown
        return counts

    def _judge_failed(self) -> None:
        for element, failed in self.writes.failed_adds.items():
            shown = self._known[element] if element in self._ever_shown else None
            if shown is not None and all(add.invoke.t > shown for add in self.writes.adds.get(element, ())):
                said = "is shown though every add of it had failed"
                self._found("failed-but-visible", element, said, [failed[-1].number])

    def _vouched(self, element: Element, adds: list[Operation]) -> list[Operation]:
        """The adds of which at least one must not be lost.  Empty if the element may rightly be absent."""
        acknowledged = [add for add in adds if add.ok and self.writes.protected(element, add)]
        of_core = [add for add in acknowledged if add.node in self._vouching]
        shown_by_core = self._ever_shown.get(element, False) and not self.writes.removes.get(element)
        return of_core or (acknowledged or adds if shown_by_core else [])

    def _gone_with_disks(self, vouched: list[Operation]) -> bool:
        """Whether wiped disks may explain the loss of the element.

        Each core node that acknowledged it must have been wiped since.  If there is none, one wiped core node is
        enough.
        """
        if all(add.ok and add.node in self._vouching for add in vouched):
            return all(map(self._wipes.may_lose, vouched))
        return any(self._wipes.ever(node) for node in self._vouching)

    def by_node(self) -> dict[int, dict[str, int]]:
        """The outcomes of the elements on each node, without those that a client asked to remove.

        `stable`: in the node's final read.  `stale`: how often an element was shown late.  `lost`: missing on this node
        in an anomaly.  `never_read`: never shown.
        """
        lost = {(one.data["element"], node) for one in self.anomalies if one.name == "lost" for node in _nodes(one)}
        lost_on = Counter(node for element, node in lost if element in self.writes.adds)
        kept = [element for element in self.writes.adds if not self.writes.removes.get(element)]
        outcomes: dict[int, dict[str, int]] = {}
        for node in sorted({*self._core, *self._states}):
            shown = self._shown_by.get(node, set())
            final = self.final[node][1] if node in self.final else frozenset()
            outcomes[node] = {
                "stable": sum(element in final for element in kept),
                "stale": self._stale_on[node],
                "lost": lost_on[node],
                "never_read": sum(element not in shown for element in kept),
            }
        return outcomes

    def _found(self, name: str, element: Element, said: str, events: list[int], **data: Any) -> None:
        message = f"{self.name}: element {short(element)} {said}"
        self.anomalies.append(Anomaly(name, message, events, {"object": self.name, "element": element, **data}))


def _nodes(anomaly: Anomaly) -> Iterable[int]:
    nodes: list[int] = anomaly.data["nodes"]
    return nodes


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=("lost", "phantom", "duplicate", "failed-but-visible", STALE_READ),
    options=ReadOptions,
    usual=lambda run: run.judged_by(NAME),
)
