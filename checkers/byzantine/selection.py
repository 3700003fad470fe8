"""Selection: gossip rounds select different peers, evenly, and Byzantine nodes get no more than their share.

In each gossip round, a node selects k peers, or all available ones if there are fewer.

    `selected-twice`     a round selected a peer twice
    `too-few`            a round selected fewer than k peers, although more were available
    `selected-itself`    a round selected the node itself
    `selected-stranger`  a round selected an agent that is no member
    `not-uniform`        a node selects some peers more often than others, and chance explains this with a probability
                         below 10^-6 (Pearson's chi-square, 1900).  Only the strategy "random" is judged, and only if
                         each peer should have been selected at least EXPECTED_MIN times
    `byzantine-share`    Byzantine nodes have a greater share of a correct node's selections than its strategy explains,
                         by more than DEVIATIONS standard deviations

Unknown: a node reported too few rounds, another k than the plan's, or mostly fewer available peers than the history
explains; most of its early rounds were too small, and lost frames or a busy machine may be the reason.

Cannot see: selections that a node does not report; unevenness over time; evenness under strategies other than "random".

For maintainers: **Available peers.** An event says how many peers were available in its last round.  An earlier round
must select at least the correct peers that no fault separated from the node, and at least one if no fault was in force.
This is judged only if the network loses no frames, and if no machine starved in that time or shortly before.

**The bound** is that of the mesh's design, computed from the header.  Of k places among N peers, the strategy gives m
to near peers.  These are m draws without replacement from s near peers.  With g Byzantine nodes among these s, and L in
all, the expected number of selected Byzantine nodes is m g / s + (k - m) (L - m g / s) / (N - m).  It is greatest for g
= min(L, s) and s = 2f + 1.  Under "region", s is the number of peers in the node's region.  N is the number of
available peers, and missing peers count as correct near ones.  DEVIATIONS standard deviations are added for chance.
The option `share_max` replaces the bound.  The attacks that it limits are from Basalt (arXiv 2102.04063).

**Evenness** is judged in rounds without a fault in which all peers were available.  Each peer must have at least
EXPECTED_MIN expected selections.  The peers of one round are distinct, so the counts vary less than Pearson assumes, by
(N - k) / (N - 1).  The statistic is divided by that.

The checker reads the `selected` events of the correct nodes.  Each event has the peers of some rounds.  Complexity:
O(1) for each selected peer.
"""

from __future__ import annotations

import math
from collections import Counter
from typing import Any, NamedTuple

from checkers.byzantine.chi_square import chi_square_tail
from checkers.checker import Checker, Count, Options, Share
from checkers.effects import effects_of
from checkers.evidence.evidence import Evidence, Struck, Told, in_order
from checkers.evidence.spans import Span
from checkers.history import FaultEvent
from checkers.traits import Property, Traits
from checkers.verdict import Anomaly, CheckResult, Doubt, result

NAME = "selection"
PREFIX = 16
CHANCE_MIN = 1e-6
EXPECTED_MIN = 20
DEVIATIONS = 5.0
ROUNDING = 1e-9


class _Telling(NamedTuple):
    """Whether a node picked too few peers in the rounds that one `selected` event reports.

    The rounds lie within `span`, and no fault separated nodes then.
    """

    span: Span
    unexplained: bool  # the node had fewer available peers than the history explains
    early: int  # number of rounds before the last one of the event
    # those of the early rounds with too few peers; they count unless frames were lost or a machine starved
    short: list[Anomaly]


class _Node:
    """What one node reported: its rounds, its picks, and the picks of Byzantine nodes with their bound."""

    def __init__(self) -> None:
        self.rounds = 0
        self.available: int | None = None  # in the last event
        self.picks = 0
        self.byzantine = 0
        self.allowed = 0.0  # the expected number of picks of Byzantine nodes that the bound allows
        self.variance = 0.0
        self.until = 0  # the time of the last event
        self.tellings: list[_Telling] = []
        self.gone: set[str] = set()  # peers that the node has suspected or proven Byzantine
        self.calm: Counter[str] = Counter()  # picks while all peers were available and no fault was in force

    @property
    def share(self) -> float:
        return self.byzantine / self.picks if self.picks else 0.0

    @property
    def bound(self) -> float:
        return self.allowed / self.picks if self.picks else 0.0


class SelectionOptions(Options, frozen=True, kw_only=True):
    """`rounds_min`: a run in which a correct node reported fewer gossip rounds is never valid.

    `share_max` is the greatest share of Byzantine nodes among the selected peers, instead of the computed bound.
    Without `required`, the checker judges what was reported, and is never unknown.
    """

    rounds_min: Count = 20
    share_max: Share | None = None
    required: bool = True


def check(evidence: Evidence, options: SelectionOptions) -> CheckResult:
    """Judge each round, the share of Byzantine nodes, and the evenness.  Unknown if too few rounds were reported."""
    judge = _Judge(evidence, options)
    judge.follow()
    return judge.conclude()


class _Judge:
    def __init__(self, evidence: Evidence, options: SelectionOptions) -> None:
        header = evidence.header
        self._evidence = evidence
        self._header = header
        self._options = options
        self._entries = {entry.index: entry for entry in header.nodes}
        self._names = {entry.agent[:PREFIX] for entry in header.nodes}
        self._byzantine = {entry.agent[:PREFIX] for entry in header.nodes if entry.byzantine}
        self._told = {entry.index: _Node() for entry in header.nodes if not entry.byzantine}
        self._peers = len(header.nodes) - 1
        cluster = header.plan.get("cluster")
        cluster = cluster if isinstance(cluster, dict) else {}
        self._strategy = str(cluster.get("strategy", "random"))
        self._fanout = cluster.get("fanout")
        self._others_k: set[int] = set()  # nodes that reported another k than the plan's
        self._crashed: set[str] = set()
        self._kinds = {entry.id: entry.fault for entry in header.faults}
        self._in_force: set[str] = set()
        self._keeping: set[str] = set()  # the faults in force that can separate peers
        self._apart = set(self._told)  # as `_disturbed`, but only for the faults in `_keeping`
        self._disturbed = set(self._told)  # nodes whose next event has rounds under a fault, or from the start
        self._lifted = 0  # the time when the last fault was lifted
        self._k = 0
        # A node that waits for a CPU does not answer.  Its peers may consider it dead for one exchange longer.
        exchange_ns = header.deadline.exchange_ns
        self._starved = [Span(time.span.begin, time.span.end + exchange_ns) for time in evidence.starved]
        self._anomalies: list[Anomaly] = []

    def follow(self) -> None:
        """Judge each reported round by itself, and count the selected peers for `conclude`."""
        names = ("crashed", "suspected", "proven", "selected")
        for one in in_order(self._evidence.faults, self._evidence.told(*names)):
            if isinstance(one, Struck):
                self._on_fault(one.event)
            elif one.name == "crashed":
                self._crashed.add(self._entries[one.node].agent)
            elif one.node not in self._told:
                continue
            elif one.name == "selected":
                self._on_selected(one)
            else:
                self._told[one.node].gone.add(str(one.data.get("agent")))

    def _on_fault(self, event: FaultEvent) -> None:
        if event.stage == "injected":
            self._in_force.add(event.fault)
            self._disturbed.update(self._told)
            if not effects_of(self._kinds.get(event.fault, "")).harmless:
                self._keeping.add(event.fault)
                self._apart.update(self._told)
        elif event.stage in ("lifted", "skipped"):
            self._in_force.discard(event.fault)
            self._keeping.discard(event.fault)
            self._lifted = event.t

    def _on_selected(self, event: Told) -> None:
        told, index = self._told[event.node], event.number
        k, available, rounds = int(event.data["k"]), int(event.data["available"]), event.data["rounds"]
        least = available if told.available is None else min(told.available, available)
        told.available = available
        self._k = max(self._k, k)
        calm = event.node not in self._disturbed
        if k != (self._fanout or k) or k < 1:
            self._others_k.add(event.node)
        there = self._there(event.node)
        until, told.until = told.until, event.t
        apart = event.node in self._apart
        least_early = 0 if apart else self._least_early(least, there, k, calm=calm)
        over = told.until >= self._lifted  # an event that arrives after a fault can have earlier rounds
        if told.until >= self._lifted + self._header.deadline.exchange_ns and not self._keeping:
            self._apart.discard(event.node)
        bound = self._bound(event.node, k, least)
        short = []
        for number, picked in enumerate(rounds, 1):
            told.rounds += 1
            told.picks += len(picked)
            told.byzantine += sum(one in self._byzantine for one in picked)
            told.allowed += bound * len(picked)
            told.variance += bound * (1 - bound) * len(picked)
            last = number == len(rounds)
            self._judge_round(index, event.node, picked, wanted=min(k, available) if last else 0)
            if not last and len(picked) < least_early:
                short.append(_too_few(index, event.node, picked, least_early))
        if not apart:
            told.tellings.append(_Telling(Span(until, told.until), least < there, len(rounds) - 1, short))
        if calm:
            if least == self._peers:
                told.calm.update(one for picked in rounds for one in picked)
        elif over and not self._in_force:
            self._disturbed.discard(event.node)

    def _least_early(self, least: int, there: int, k: int, *, calm: bool) -> int:
        """The least number of peers that an early round of the event must pick.

        The event only says how many peers were available in its last round.  In an earlier round it may have been
        fewer, but at least the peers that no fault separated from the node.
        """
        return max(min(1, least) if calm else 0, min(k, there) if least >= there else 0)

    def _there(self, node: int) -> int:
        """The number of correct peers that must be available to `node` while no fault is in force."""
        out = self._told[node].gone | self._crashed
        return sum(number != node and self._entries[number].agent not in out for number in self._told)

    def _judge_round(self, index: int, node: int, picked: list[str], *, wanted: int) -> None:
        data = {"node": node, "picked": picked}
        if len(set(picked)) < len(picked):
            found = Anomaly("selected-twice", f"node {node} picked a peer twice in one round", [index], data)
        elif len(picked) < wanted:
            found = _too_few(index, node, picked, wanted)
        elif self._entries[node].agent[:PREFIX] in picked:
            found = Anomaly("selected-itself", f"node {node} picked itself", [index], data)
        elif any(one not in self._names for one in picked):
            found = Anomaly("selected-stranger", f"node {node} picked an agent that is no member", [index], data)
        else:
            return
        self._anomalies.append(found)

    def conclude(self) -> CheckResult:
        """Judge what each node reported in all rounds together.  Call it after `follow`."""
        few = [node for node, told in self._told.items() if told.rounds < self._options.rounds_min]
        unknown: list[str | Doubt]
        unknown = [f"nodes {few} reported fewer than {self._options.rounds_min} rounds"] if few else []
        chances = [self._judge_evenness(node, told.calm) for node, told in self._told.items()]
        for node, told in self._told.items():
            self._judge_share(node, told)
            excused = self._judge_early(node, told)
            if excused is not None:
                unknown.append(excused)
        unknown += self._not_known()
        notes = []
        if not self._options.required:
            unknown = []
        elif self._strategy == "random" and self._k < self._peers and all(one is None for one in chances):
            notes.append("no node reported enough rounds with all peers and without faults to judge evenness")
        worst = max(self._told.values(), key=lambda told: told.share, default=_Node())
        figures: dict[str, Any] = {
            "strategy": self._strategy,
            "selections": sum(told.picks for told in self._told.values()),
            "worst_share": round(worst.share, 4),
            "bound": round(worst.bound, 4),
            "least_chance": min((one for one in chances if one is not None), default=None),
        }
        return result(NAME, self._anomalies, unknown=unknown, notes=notes, figures=figures)

    def _judge_early(self, node: int, told: _Node) -> str | Doubt | None:
        """Judge the rounds that were not the last of their event.  Returns why they cannot be judged, or None."""
        early = sum(one.early for one in told.tellings)
        busy = [one for one in told.tellings if self._busy(node, one.span)]
        told.tellings = [one for one in told.tellings if not self._busy(node, one.span)]
        if self._header.network.loss:
            busy += told.tellings
        else:
            self._anomalies += [found for one in told.tellings for found in one.short]
        short = sum(len(one.short) for one in busy)
        if short * 2 > early >= self._options.rounds_min:
            said = f"node {node} picked too few in {short} of {early} rounds, perhaps by lost frames or a busy machine"
            doubt = self._evidence.starvation(Span(0, self._evidence.end), share=0)
            return Doubt(doubt.load, said) if doubt and not self._header.network.loss else said
        return None

    def _busy(self, node: int, span: Span) -> bool:
        """Whether a machine had no idle CPU at some time in `span`, or may have had none without a report."""
        unheard = span.end > self._evidence.heard_until(node)
        return unheard or any(one.begin <= span.end and span.begin <= one.end for one in self._starved)

    def _not_known(self) -> list[str]:
        hidden = [
            node
            for node, told in self._told.items()
            if sum(one.unexplained for one in told.tellings) * 2 > len(told.tellings)
        ]
        unknown = []
        if hidden:
            unknown.append(f"nodes {hidden} mostly reported fewer available peers than the history explains")
        if self._others_k:
            unknown.append(f"nodes {sorted(self._others_k)} picked for another number of places than {self._fanout}")
        return unknown

    def _judge_share(self, node: int, told: _Node) -> None:
        if self._options.share_max is not None:
            limit = self._options.share_max * told.picks
        else:
            limit = told.allowed + DEVIATIONS * math.sqrt(told.variance)
        if told.byzantine > limit + ROUNDING * told.picks:
            share = limit / told.picks
            said = (
                f"of {told.picks} picks of node {node}, Byzantine nodes have {told.share:.3f}, the bound is {share:.3f}"
            )
            self._anomalies.append(Anomaly("byzantine-share", said, [], {"node": node, "share": told.share}))

    def _bound(self, node: int, k: int, available: int) -> float:
        """The greatest expected share of Byzantine nodes in k picks of `available` peers.

        The module's docstring has the formula.
        """
        k, byzantine = min(k, available), min(len(self._byzantine), available)
        if k < 1:
            return 0.0
        if self._strategy == "region":
            region = self._entries[node].region
            whole = sum(entry.region == region for entry in self._header.nodes) - 1
        else:
            whole = min(max(2 * self._header.faulty + 1, byzantine), self._peers)
        # Assume that correct nodes are the first to be missing.
        size = min(whole, max(whole - (self._peers - available), byzantine))
        near = min(near_places(self._strategy, k), size)
        in_near = near * min(byzantine, size) / size if near else 0.0
        others = (k - near) * (byzantine - in_near) / (available - near) if k > near else 0.0
        return (in_near + others) / k

    def _judge_evenness(self, node: int, calm: Counter[str]) -> float | None:
        own = self._entries[node].agent[:PREFIX]
        counts = [calm[entry.agent[:PREFIX]] for entry in self._header.nodes if entry.agent[:PREFIX] != own]
        peers = len(counts)
        expected = sum(counts) / peers if peers else 0.0
        if self._strategy != "random" or expected < EXPECTED_MIN or self._k >= peers:
            return None
        statistic = sum((count - expected) ** 2 / expected for count in counts) * (peers - 1) / (peers - self._k)
        chance = chi_square_tail(statistic, peers - 1)
        if chance < CHANCE_MIN:
            said = f"node {node} picks its peers so unevenly that chance explains it with probability {chance:.1e}"
            self._anomalies.append(Anomaly("not-uniform", said, [], {"node": node, "chance": chance}))
        return chance


def _too_few(index: int, node: int, picked: list[str], wanted: int) -> Anomaly:
    said = f"node {node} picked {len(picked)} peers, {wanted} were wanted and available"
    return Anomaly("too-few", said, [index], {"node": node, "picked": picked})


def near_places(strategy: str, k: int) -> int:
    """How many of k places the strategy gives to near peers."""
    if strategy == "random" or not k:
        return 0
    if k == 1:
        return 1
    return min(max(1, (4 * k + 2) // 5), k - 1) if strategy == "hybrid" else k - 1


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=(
        "selected-twice",
        "too-few",
        "selected-itself",
        "selected-stranger",
        "not-uniform",
        "byzantine-share",
    ),
    options=SelectionOptions,
    usual=lambda run: "selections" in run.observe,
    traits=Traits(judges=Property.PERFORMANCE),
)
