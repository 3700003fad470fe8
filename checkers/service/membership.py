"""Membership: each correct node lists the live members, and no others.  A view is an answer to `members`.

    `stranger-member`     a view has an id that belongs to no node of the cluster
    `dead-member`         a view has a node that has been down for more than `within_s`
    `resurrected-member`  a node dropped a member that had left for good, and listed the member again
    `lost-member`         a final view lacks a core node, more than `within_s` after the heal

A fault on a node or on its links can delay the news of a death.  The time for `dead-member` therefore begins again when
such a fault ends.  `resurrected-member` is reported only for a node that had no fault since `within_s` before the
member left.

Cannot see: a change between two views, a live member that is missing only for a while, and addresses.

For maintainers: Complexity: O(nodes + faults) per view.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import Annotated, NamedTuple

from msgspec import Meta

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import FOREVER, Span
from checkers.traits import Property, Traits
from checkers.verdict import Anomaly, CheckResult, Doubt, result

NAME = "membership"
WITHIN_S = 30.0


class MembershipOptions(Options, frozen=True, kw_only=True):
    """`within_s` is the time in which a view must follow a death, or the heal."""

    within_s: Annotated[float, Meta(gt=0, le=3600)] = WITHIN_S


class _Downtime(NamedTuple):
    """The time in which `node` surely did not run.  `event` is the line that shows its beginning."""

    node: int
    span: Span
    event: int


def check(evidence: Evidence, options: MembershipOptions) -> CheckResult:
    """Unknown if a final view is missing, or is wrong before the time is over."""
    views = [op for op in evidence.operations if op.action == "members" and not op.object and op.ok]
    views = [view for view in views if view.node in evidence.correct]
    judge = _Judge(evidence, int(options.within_s * 1e9))
    anomalies = [anomaly for view in views for anomaly in (*judge.strangers(view), *judge.dead(view))]
    finals = {view.node: view for view in views if view.final}
    for node in evidence.header.core:
        if node in finals:
            anomalies += judge.lost(finals[node])
        else:
            judge.unknown.append(f"node {node} did not list its members at the end")
    if not finals:
        judge.unknown.append("there is no final view")
    first: dict[tuple[object, ...], Anomaly] = {}
    for anomaly in anomalies:
        first.setdefault((anomaly.name, *anomaly.data.values()), anomaly)
    figures = {"views": len(views), "dead_listed_max_ms": judge.listed_max_ns / 1e6}
    return result(NAME, first.values(), unknown=list(dict.fromkeys(judge.unknown))[:20], figures=figures)


class _Judge:
    """Judges views in the order of the history."""

    def __init__(self, evidence: Evidence, within_ns: int) -> None:
        self.unknown: list[str | Doubt] = []
        self.listed_max_ns = 0
        self._evidence = evidence
        self._within_ns = within_ns
        self._agents = {entry.index: entry.agent for entry in evidence.header.nodes}
        self._downtimes, self._disturbed = _read_faults(evidence)
        self._listed: set[tuple[int, int]] = set()  # (listing node, member)
        self._dropped: dict[tuple[int, int], int] = {}  # the same -> the line of the view without the member

    def strangers(self, view: Operation) -> Iterator[Anomaly]:
        for agent in sorted(set(view.result).difference(self._agents.values())):
            yield _anomaly("stranger-member", view, agent, f"lists {agent[:16]!r}, which is no node of the cluster")

    def dead(self, view: Operation) -> Iterator[Anomaly]:
        listed = set(view.result)
        calm = max((end for begin, end in self._disturbed[view.node] if begin <= view.end_ns), default=-FOREVER)
        for member, down, event in self._downtimes:
            if member not in self._evidence.correct:  # another instance may speak for it
                continue
            pair, is_down = (view.node, member), down.begin <= view.start_ns and view.end_ns < down.end
            if self._agents[member] not in listed:
                if is_down and down.end == FOREVER and pair in self._listed:
                    self._dropped[pair] = view.number
                continue
            self._listed.add(pair)
            if not is_down:
                continue
            since = max(down.begin, calm)
            self.listed_max_ns = max(self.listed_max_ns, view.start_ns - since)
            if pair in self._dropped and calm < down.begin - self._within_ns:
                message = f"dropped node {member}, which had left, and lists it again"
                yield _anomaly("resurrected-member", view, member, message, event, self._dropped[pair])
            else:
                message = f"lists node {member}, which has been down for {(view.start_ns - down.begin) / 1e9:.1f} s"
                yield from self._if_late(_anomaly("dead-member", view, member, message, event), view, since)

    def lost(self, view: Operation) -> Iterator[Anomaly]:
        evidence, listed = self._evidence, set(view.result)
        healed = FOREVER if evidence.healed is None else evidence.healed
        crashed = {event.node for event in evidence.told("crashed")}
        for member in evidence.header.core:
            if self._agents[member] not in listed and member not in crashed:
                message = f"does not list the live node {member} after the heal"
                yield from self._if_late(_anomaly("lost-member", view, member, message), view, healed)

    def _if_late(self, anomaly: Anomaly, view: Operation, since: int) -> Iterator[Anomaly]:
        """Yield `anomaly` if the node has had its time from `since` on."""
        if view.start_ns - since < self._within_ns:
            if view.final:
                self.unknown.append(f"{anomaly.message}; but the run ended before within_s was over")
        elif doubt := self._evidence.starvation(Span(since, view.start_ns)):
            self.unknown.append(doubt.about(anomaly.message))
        else:
            yield anomaly


def _anomaly(name: str, view: Operation, member: int | str, message: str, *events: int) -> Anomaly:
    return Anomaly(name, f"node {view.node} {message}", [*events, view.number], {"node": view.node, "member": member})


def _read_faults(evidence: Evidence) -> tuple[list[_Downtime], dict[int, list[Span]]]:
    """When nodes were surely down, and when a fault may have touched each node or its links."""
    stages: dict[str, dict[str, tuple[int, int]]] = defaultdict(dict)  # fault -> stage -> (time, line)
    for number, event in evidence.faults:
        stages[event.fault].setdefault(event.stage, (event.t, number))
        if event.begun is not None:
            stages[event.fault]["lifting"] = (event.begun, number)
    downtimes: list[_Downtime] = []
    disturbed: dict[int, list[Span]] = defaultdict(list)
    for entry in evidence.header.faults:
        seen = stages[entry.id]
        if "injected" not in seen or entry.effects.harmless:
            continue
        ended = seen.get("lifted") or seen.get("skipped") or (FOREVER, 0)
        for node in {*entry.nodes, *(node for link in entry.links for node in link)}:
            disturbed[node].append(Span(seen["injected"][0], ended[0]))
        if entry.effects.process == "dead" and "skipped" not in seen:
            begin, line = seen.get("observed", seen["injected"])
            end = FOREVER if entry.effects.for_good else seen.get("lifting", ended)[0]
            downtimes += [_Downtime(node, Span(begin, end), line) for node in entry.nodes]
    return downtimes, disturbed


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=("stranger-member", "dead-member", "resurrected-member", "lost-member"),
    options=MembershipOptions,
    usual=lambda run: run.discovery,
    offers="members",
    traits=Traits(judges=Property.PERFORMANCE),
)
