"""Says why a campaign cannot run if a checker that it exists for, one of its `fit.keep_checks`, could not judge it."""

from __future__ import annotations

from checkers.compose import CHECKERS
from checkers.cost import ticks
from checkers.service import read_only
from harness.plan.campaign import Campaign
from harness.plan.plan import Plan
from harness.subjects.subject import Subject


def why_checks_are_missing(campaign: Campaign, plan: Plan, subject: Subject, *, simulated: bool) -> str:
    """Return the reason against the first such checker, or ""."""
    for name in campaign.fit.keep_checks:
        if reason := _why_missing(name, plan, subject, simulated=simulated):
            return f"{reason}, and the campaign is for the checker {name}"
    return ""


def _why_missing(name: str, plan: Plan, subject: Subject, *, simulated: bool) -> str:
    if name == ticks.NAME and not subject.claims_ticks:
        return f"{subject.name} has no [ticks] in its file"
    if name == read_only.NAME and subject.quorum is None:
        return f"{subject.name} has no [quorum]"
    if checker := CHECKERS.get(name):
        if checker.offers and not subject.reports(checker.offers):
            return f"{subject.name} does not offer {checker.offers}"
        if reason := checker.why_not(simulated=simulated):
            return reason
    return "" if any(check.name == name for check in plan.checks) else f"{subject.name} does not show what is judged"
