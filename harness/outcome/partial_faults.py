"""Tracks how much of the list of partial faults a search has covered.

A partial fault affects one link or one node.  `faults.partial` numbers all *cases* for a cluster: each such fault
alone, and pairs of them.  A sweep works through that list, a few cases in each run, and its summary reports the
progress, as in "12 of 12 links cut alone, 41 of 78 pairs".

A case is covered only if each of its faults took effect, in a run with a verdict.  The totals omit the cases between
roles that no run has seen communicating, because those faults have nothing to affect.
"""

from __future__ import annotations

from collections import Counter

import msgspec

from checkers.evidence.evidence import Evidence
from faults.partial.cases import Cluster, Group, RolePair, role_pairs
from faults.partial.runs import are_met, list_of
from harness.plan.plan import Plan

TOPIC = "partial faults"
GROUP_LABELS: dict[Group, str] = {
    "link": "links cut alone",
    "single": "other single faults",
    "pair": "pairs",
    "catch-up": "faults during a catch-up",
}


class PartialFaultCoverage(msgspec.Struct):
    """The numbers of the cases that one or more runs have `tried`, and of those that have also `taken_effect`."""

    cluster: Cluster
    tried: set[int] = set()
    taken_effect: set[int] = set()

    def merge(self, other: PartialFaultCoverage) -> None:
        self.tried |= other.tried
        self.taken_effect |= other.taken_effect

    def words(self, talking: set[RolePair] | None) -> str:
        """Return the text for the summary.  `talking` has the pairs of roles that communicate, or None if unknown."""
        case_list = list_of(self.cluster)
        relevant = {number for number, needs in enumerate(case_list.needs) if are_met(needs, talking)}
        relevant |= self.taken_effect
        totals = Counter(case_list.cases[number].group for number in relevant)
        tested = Counter(case_list.cases[number].group for number in self.taken_effect)
        text = ", ".join(
            f"{tested[group]} of {totals[group]} {GROUP_LABELS[group]}" for group in GROUP_LABELS if totals[group]
        )
        if without_effect := len(relevant & self.tried - self.taken_effect):
            text += f"; {without_effect} more tried without effect"
        # A case with a `further` fault combines two.  Those come late in the list, and a sweep may have begun there.
        if self.tried and all(case_list.cases[number].further for number in self.tried):
            text += "; earlier seeds have the single faults"
        return text


def coverage_of_run(plan: Plan, hits: dict[str, int], *, has_verdict: bool) -> PartialFaultCoverage | None:
    """Return the coverage of one run, or None if its plan has no cases from the list.

    `hits` says how often each fault took effect, by its ID.
    """
    if plan.listed is None:
        return None
    coverage = PartialFaultCoverage(plan.listed.cluster)
    for case in plan.listed.cases if has_verdict else ():
        coverage.tried.add(case.number)
        if all(hits.get(fault) for fault in case.faults):
            coverage.taken_effect.add(case.number)
    return coverage


def talking_roles(plan: Plan, evidence: Evidence) -> list[RolePair] | None:
    """Return the pairs of roles that exchanged traffic in a run, or None with one role or without traffic reports."""
    reports = [event for event in evidence.told("traffic") if "to" in event.data]
    if len(plan.roles) < 2 or not reports:
        return None
    links = [(report.node, peer) for report in reports for peer in report.data["to"]]
    between_nodes = [link for link in links if max(link) < plan.cluster.nodes]  # a compose project also has jobs
    return sorted(role_pairs(plan.roles, between_nodes))
