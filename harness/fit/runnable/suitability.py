"""Explains why a campaign does not suit a subject, although its faults may be possible.

For example, a campaign for consensus systems demands what a gossip system never promised.  `plan_for` calls these
functions, and stores the first reason in `plan.unsuited`.  Such a plan never runs, and the user sees the reason why its
campaign was skipped.  Each function returns "" if it finds no reason.
"""

from __future__ import annotations

from checkers.compose import CHECKERS
from checkers.cost import ticks
from checkers.service import read_only
from faults.kinds.leave import Leave
from faults.roles import size_of
from harness.fit.cluster.roles import nodes_by_role
from harness.plan.campaign import Campaign
from harness.plan.plan import Plan, nodes_under
from harness.subjects.subject import Subject, not_tolerated


def why_unsuited(campaign: Campaign, subject: Subject) -> str:
    """Return a reason if the campaign is for another kind of system (`fit.only`), or for a claim that is not made."""
    if campaign.fit.only == "single-node":
        return _why_no_single_node(subject)
    if campaign.fit.only == "roles":
        return "" if len(subject.layout) > 1 else f"{subject.name} has no roles that depend on each other"
    if "twins" in campaign.requires.capabilities and "byzantine" not in subject.tolerates:
        return not_tolerated(subject, "byzantine")
    if not campaign.fit.only:
        return ""
    is_for_consensus = campaign.fit.only == "majority"
    if subject.needs_majority and not is_for_consensus:
        return f"{subject.name} needs a majority, and the campaign is for systems that need none"
    if is_for_consensus and not subject.needs_majority:
        return f"{subject.name} needs no majority, and the campaign is for consensus"
    return ""


def _why_no_single_node(subject: Subject) -> str:
    """Return why the subject gets no campaign that cuts the power of a one-node cluster."""
    if subject.kind.budgets:  # the reference mesh
        return f"{subject.name} has no other code for a single node"
    if size_of(subject.layout) > 1:
        return f"the file of {subject.name} fixes the number of nodes, and the campaign needs a single one"
    if subject.has_byzantine_quorums and not subject.layout:
        claim = "tolerates Byzantine nodes" if "byzantine" in subject.tolerates else "has a quorum of n - f"
        return f"{subject.name} {claim}, so its clusters have at least 4 nodes"
    if not subject.claims_durability:
        return f"{subject.name} claims no durability, and the campaign is about a power loss"
    return ""


def why_no_majority_stays(plan: Plan, subject: Subject) -> str:
    """Return a reason if so many nodes leave for good that the subject would lose the majority that it needs."""
    if not subject.needs_majority:
        return ""
    leaving = set(nodes_under(Leave, plan.faults))
    for nodes in nodes_by_role(plan):
        gone = len(leaving.intersection(nodes))
        if gone and 2 * gone >= len(nodes):
            return f"{subject.name} needs a majority, and {gone} of {len(nodes)} nodes would leave for good"
    return ""


def why_checks_are_missing(campaign: Campaign, plan: Plan, subject: Subject, *, simulated: bool) -> str:
    """Return a reason if a checker that the campaign exists for (`fit.keep_checks`) could not judge this run."""
    for name in campaign.fit.keep_checks:
        if reason := _why_missing(name, plan, subject, simulated=simulated):
            return f"{reason}, and the campaign is for the checker {name}"
    return ""


def _why_missing(name: str, plan: Plan, subject: Subject, *, simulated: bool) -> str:
    """Return why the checker `name` could not judge this run."""
    if name == ticks.NAME and not subject.claims_ticks:
        return f"{subject.name} has no [ticks] in its file"
    if name == read_only.NAME and subject.quorum is None:
        return f"{subject.name} has no [quorum]"
    if checker := CHECKERS.get(name):
        if checker.offers and not subject.reports(checker.offers):
            return f"{subject.name} does not offer {checker.offers}"
        if reason := checker.why_not(simulated=simulated):
            return reason
    if not any(check.name == name for check in plan.checks):  # fitting has removed it
        return f"{subject.name} does not show what is judged"
    return ""
