"""Accountability: every node proves a fork in time, no correct node is proven, and no commit is retracted.

An author forks if it signs two commits for one slot, which is a place in its chain of commits.  The two signed headers
are a proof against the author.

    `wrongly-proven`         a correct node reports a proof against a correct node
    `stranger-proven`        a correct node reports a proof against an agent that is no member.  Any program can make a
                             key and fork with it.
    `bad-proof`              a correct node reports a proof that is invalid, or that is against another agent than the
                             report says
    `not-proven-everywhere`  an author forked, and a core node has no proof in time
    `correct-fork`           a correct node reported two commits of its own for one slot
    `suspicion-stands`       a correct node suspects another correct node for too long
    `vouched-for-proven`     a core node accepted a commit that depends on an author against whom the commit's own past
                             has a proof
    `retracted`              a core node reported that it had accepted a commit, and its own final read, from the same
                             disk, does not include the commit

The time for a proof begins when core nodes have accepted two branches of the fork, or when one of them has a proof.
Each core node must have a proof after one deadline in which no fault disturbs the core nodes.

Unknown: a core node reported no acceptance, some of its events are lost, or its final reads do not name the newest
commits that they include; the run ended before a core node had to have a proof; there were fewer forks than required.

Cannot see: forks that no node reports.

For maintainers: Definition: docs/specification/byzantine.md, "Accepted commits are never retracted" and "What the
checkers verify"; Haeberlen, Kouznetsov and Druschel, "PeerReview", SOSP 2007.  `evidence.signed` verifies proofs;
`suspicions` and `vouching` find the two anomalies of these names.  Complexity: O(1) an event, O(commits) a core node at
the end.
"""

from __future__ import annotations

from typing import Any

from checkers.byzantine.forks import Forks, forks_of
from checkers.byzantine.suspicions import Suspicions
from checkers.byzantine.vouching import vouching
from checkers.checker import Checker, Count, Options
from checkers.evidence.evidence import Evidence, Told, in_order
from checkers.evidence.operations import Operation
from checkers.evidence.signed import network_id, proof_problem
from checkers.evidence.spans import FOREVER, Span
from checkers.evidence.wipes import Wipe
from checkers.verdict import (
    Anomaly,
    CheckResult,
    Note,
    Reason,
    not_tested,
    result,
)

NAME = "accountability"
LATENESS = ("not-proven-everywhere", "suspicion-stands")
"""These anomalies are unknown if the machine had no idle CPU for half of the run."""
FORKING = ("equivocate", "double-propose")
"""Strategies that sign two commits for one slot in every round, and send both."""


class AccountabilityOptions(Options, frozen=True, kw_only=True):
    """`forks_min`: a run in which core nodes saw fewer forks is never valid."""

    forks_min: Count = 0


def check(evidence: Evidence, options: AccountabilityOptions) -> CheckResult:
    """Invalid with any anomaly.  Unknown if something could not be judged, or if a required fork is missing."""
    judge = _Judge(evidence)
    judge.follow()
    seen = judge.forks.seen()
    suspicions = Suspicions(evidence)
    standing, unsure = suspicions.judge()
    unknown: list[Reason] = [*judge.judge_proofs(seen), *unsure, *judge.judge_retractions()]
    judge.judge_own_forks()
    anomalies = judge.anomalies + standing + vouching(evidence.commits, judge.first_acceptances())
    if busy := evidence.starvation(Span(0, evidence.end)):
        unknown += [busy.about(anomaly.message) for anomaly in anomalies if anomaly.name in LATENESS]
        anomalies = [anomaly for anomaly in anomalies if anomaly.name not in LATENESS]
    lost = sorted(evidence.lossy.intersection(evidence.header.core))
    if lost:
        unknown.append(f"some events of nodes {lost} are lost")
    forks = sum(author in seen for author, _, _ in judge.forks.forks)
    if forks < options.forks_min:
        unknown.append(f"{forks} forks were seen, at least {options.forks_min} are needed")
    forking = [one.id for one in evidence.header.faults if one.required and one.strategy in FORKING]
    if forking and not forks:
        unknown.append(f"no fork was seen, although {', '.join(forking)} should cause some")
    rounds = sorted(delay / evidence.header.deadline.interval_ns for delay in judge.forks.delays(seen))
    figures: dict[str, Any] = {
        "forks": len(judge.forks.forks),
        "forks_seen": forks,
        "proven": judge.forks.pairs,
        "byzantine_nodes": sum(node.byzantine for node in evidence.header.nodes),
        "nodes_proven": judge.forks.agents_proven,
        "bound_rounds": evidence.header.deadline.rounds + 1,
        "suspicions": suspicions.told,
        "suspicions_of_correct": suspicions.of_correct,
    }
    if rounds:
        figures["proven_after_rounds_p50"] = round(rounds[(len(rounds) - 1) // 2], 2)
        figures["proven_after_rounds_max"] = round(rounds[-1], 2)
    return result(NAME, anomalies, unknown=unknown, figures=figures)


class _Judge:
    def __init__(self, evidence: Evidence) -> None:
        header = evidence.header
        self._evidence = evidence
        self._network = network_id(header.quorum.network) if header.quorum is not None else None
        self._members = {entry.agent for entry in header.nodes}
        self._correct = {entry.agent: entry.index for entry in header.nodes if not entry.byzantine}
        self._core = set(header.core)
        self.forks = Forks(self._core, forks_of(one for one in evidence.commits if one.author not in self._correct))
        self.anomalies: list[Anomaly] = []
        self._accepted: dict[int, dict[str, int]] = {node: {} for node in self._core}  # node -> id -> event
        self._tellers: set[int] = set()  # nodes that have reported an accepted commit
        self._proofs: dict[str, str | None] = {}

    def follow(self) -> None:
        """Collect correct nodes' accepted commits and proofs, and lost disks.  Report wrong proofs."""
        for one in in_order(self._evidence.wipes.told, self._evidence.told("accepted", "proven")):
            if isinstance(one, Wipe):
                self._accepted.get(one.node, {}).clear()
                self.forks.on_wiped(one.node, one.since)
            elif one.node in self._evidence.correct:
                (self._on_accepted if one.name == "accepted" else self._on_proven)(one)

    def _on_accepted(self, told: Told) -> None:
        held = self._accepted.get(told.node)
        ids = told.data.get("ids", ())
        if ids:
            self._tellers.add(told.node)
        if held is not None:
            self.forks.on_accepted(told.t, told.node, ids)
            for one in ids:
                held.setdefault(one, told.number)

    def _on_proven(self, told: Told) -> None:
        agent, proof, node = told.data.get("agent"), told.data.get("proof"), told.node
        agent = agent.lower() if isinstance(agent, str) else agent
        key = repr((agent, proof))
        if key not in self._proofs:
            self._proofs[key] = proof_problem(proof, agent, network=self._network)
        problem = self._proofs[key]
        if problem is not None:
            said = f"node {node} reports an invalid proof against {str(agent)[:8]}: {problem}"
            self._found("bad-proof", said, [told.number], {"node": node, "agent": agent, "reason": problem})
        if agent in self._correct:
            said = f"node {node} reports a proof against node {self._correct[agent]}, which is correct"
            data = {"node": node, "agent": agent, "proven": self._correct[agent]}
            self._found("wrongly-proven", said, [told.number], data)
        elif agent not in self._members:
            said = f"node {node} reports a proof against {str(agent)[:8]}, which is no member"
            self._found("stranger-proven", said, [told.number], {"node": node, "agent": agent})
        if problem is None and agent in self._members:
            self.forks.on_proven(told.t, node, str(agent), told.number)

    def _found(self, name: str, said: str, events: list[int], data: dict[str, Any]) -> None:
        self.anomalies.append(Anomaly(name, said, events, data))

    def first_acceptances(self) -> dict[str, tuple[int, int]]:
        """For each commit that a core node has accepted: one such node, and the event that reports it."""
        found: dict[str, tuple[int, int]] = {}
        for node, held in self._accepted.items():
            for commit, event in held.items():
                found.setdefault(commit, (node, event))
        return found

    def judge_own_forks(self) -> None:
        """Report correct authors that signed two commits for one slot."""
        own = (one for one in self._evidence.commits if one.author in self._correct)
        for (author, _, seq), commits in forks_of(own).items():
            node = self._correct[author]
            said = f"node {node} is correct, and reported {len(commits)} commits of its own for slot {seq}"
            data = {"node": node, "ids": [one.id for one in commits]}
            self._found("correct-fork", said, [one.number for one in commits], data)

    def judge_proofs(self, seen: dict[str, int]) -> list[str]:
        """Report missing proofs.  Returns the forks for which the run ended too early to judge."""
        early: list[str] = []
        lasting = self._evidence.header.deadline.total_ns
        for agent, since in sorted(seen.items()):
            due = self._evidence.reach.calm_from(self._core, after=since, lasting_ns=lasting) + lasting
            judged = [node for node in sorted(self._core) if self._evidence.heard(node, due, due)]
            lacking = self.forks.lacking(agent, due, judged)
            others = self.forks.lacking(agent, FOREVER, sorted(self._core - self._evidence.lossy - set(judged)))
            if others:
                early.append(f"{agent[:8]} has forked, and the run ended before nodes {others} had to have a proof")
            if not lacking:
                continue
            said = (
                f"nodes {lacking} had no proof against {agent[:8]} {(due - since) / 1e6:.0f} ms after its fork was "
                f"seen; the limit is {lasting / 1e6:.0f} ms without faults"
            )
            data = {"agent": agent, "nodes": lacking, "seen_ns": since, "due_ns": due}
            self._found("not-proven-everywhere", said, self.forks.evidence(agent), data)
        return early

    def _finals(self) -> list[Operation]:
        """The final reads of core nodes, except of nodes that may have lost their disk at that time."""
        return [
            one
            for one in self._evidence.operations
            if one.ok and one.invoke.final and one.invoke.action == "read" and one.node in self._core
            if not self._evidence.wipes.pending.after(one.number)
        ]

    def judge_retractions(self) -> list[Note]:
        """Report nodes whose final read lacks commits that they had accepted.  Returns what could not be judged.

        Not judged are nodes that reported no acceptance although they have other nodes' commits, and final reads that
        do not name known commits.
        """
        mute: set[int] = set()
        judged: set[tuple[int, frozenset[str]]] = set()
        unknown: list[Note] = []
        blind = 0
        for operation in self._finals():
            node, heads = operation.invoke.node, frozenset(operation.complete.visible or ())
            if operation.complete.visible is None:
                blind += 1
                continue
            if (node, heads) in judged:
                continue
            judged.add((node, heads))
            past = self._evidence.commits.past(heads)
            if past is None:
                blind += 1
                continue
            others = (one for one in map(self._evidence.commits.get, past) if one is not None)
            if node not in self._tellers and any(self._correct.get(one.author) != node for one in others):
                mute.add(node)
            lacking = [
                (one, event)
                for one, event in self._accepted[node].items()
                if event < operation.invoked_at and one not in past
            ]
            if lacking:
                said = f"node {node} had accepted {len(lacking)} commits that its final read does not include"
                events = [*(event for _, event in lacking[:19]), operation.completed_at]
                data = {"node": node, "commits": [one for one, _ in lacking[:20]]}
                self._found("retracted", said, events, data)
        if blind:
            unknown.append(f"{blind} final reads do not name the commits that they include, or name unknown ones")
        if mute:
            nodes = sorted(mute)
            unknown.append(not_tested(f"nodes {nodes} reported no accepted commits, so retractions were not judged"))
        return unknown


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=(
        "wrongly-proven",
        "stranger-proven",
        "bad-proof",
        "not-proven-everywhere",
        "correct-fork",
        "suspicion-stands",
        "vouched-for-proven",
        "retracted",
    ),
    options=AccountabilityOptions,
    usual=lambda run: run.byzantine,
)
