"""Suggests changes to the subject file, or another backend, with which skipped campaigns could run.

A sweep prints these suggestions at its end, and so does the list of campaigns.  An example is: 'if its nodes can name
their leader, add "leader" to offers in subject.toml'.

Each candidate change is tried on a copy of the subject.  So a change is suggested only if it helps this subject on this
machine.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from harness.backends.registry import has_virtual_time, obstacle_here
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import campaign_obstacles, plan_obstacles
from harness.plan.campaign import read_campaign
from harness.plan.plan import Plan, liar_seats
from harness.subjects.hooks import advice_on_hooks
from harness.subjects.kinds import Offer
from harness.subjects.subject import Tolerated

OFFERS: dict[Offer, str] = {
    "leader": "if its nodes can name their leader",
    "members": "if its nodes can list the live members",
    "discovery": "if its nodes find each other through seeds",
    "clock": "if it should survive wrong clocks",
    "compaction": "if it can compact its log",
}
"""The entries of `offers` that may be suggested, each with the condition under which the user should add it."""
TOLERANCES: dict[Tolerated, str] = {
    "kills": "if it should survive restarts",
    "duplicates": "if it should survive duplicated messages",
    "skew": "if it should survive wrong clocks",
    "lost-disks": "if it should survive the loss of a disk",
    "leaves": "if it should survive the loss of a node for good",
}
"""The same for `tolerates`.  Entries such as "byzantine" are left out: the few who need them look for them."""


class Improvement(NamedTuple):
    """One suggestion for the user."""

    advice: str
    campaigns: list[str]
    """The skipped campaigns that can then run."""


class _Change(NamedTuple):
    """A candidate change: its advice, and the target as it would be afterwards."""

    advice: str
    target: RunTarget
    improves_others: bool = False
    """Whether the campaigns that already run gain, too.  Such a change is suggested first."""


def find_improvements(skipped: Iterable[Path], target: RunTarget) -> list[Improvement]:
    """Return the changes that let some of the `skipped` campaigns run, the best first.  Raises BadInput."""
    changes = list(_candidate_changes(target))
    if not changes and not advice_on_hooks(target.subject):
        return []
    campaigns = [read_campaign(path) for path in skipped]
    plans = [plan_for(campaign, 0, target, source=campaign.name, outline=True) for campaign in campaigns]
    ranked = []
    for change in changes:
        changed = change.target
        names = []
        for campaign, plan in zip(campaigns, plans, strict=True):
            # Fitting is costly.  So first check the existing plan against the changed target, as a cheap filter.
            if plan_obstacles(plan, changed.backend, changed.subject):
                continue
            if not campaign_obstacles(campaign, changed, source=campaign.name):
                names.append(campaign.name)
        if names:
            ranked.append(((change.improves_others, len(names)), Improvement(change.advice, names)))
    ranked.sort(key=lambda entry: entry[0], reverse=True)
    found = [improvement for _, improvement in ranked]
    forging_campaigns = [
        campaign.name for campaign, plan in zip(campaigns, plans, strict=True) if _forges_messages(plan)
    ]
    advice = advice_on_hooks(target.subject)
    if forging_campaigns and advice:  # it comes first, because it concerns a claim that the file already makes
        found.insert(0, Improvement(advice, forging_campaigns))
    return found


def _forges_messages(plan: Plan) -> bool:
    """Return whether the plan forges messages, for which the subject must provide hooks."""
    return "lie" in plan.requires or bool(liar_seats(plan.faults))


def _candidate_changes(target: RunTarget) -> Iterator[_Change]:
    """Yield each change that is worth a try.  The reference mesh has no subject file, and so gets none."""
    subject = target.subject
    if subject.file is None:
        return
    kind, file = subject.kind, subject.file.name

    def with_subject(**fields: object) -> RunTarget:
        return replace(target, subject=replace(subject, **fields))

    for offer, condition in OFFERS.items():
        is_leader = offer == "leader"
        if offer in subject.offers or offer not in kind.offers or (is_leader and not subject.needs_majority):
            continue
        advice = f'{condition}, add "{offer}" to offers in {file}'
        yield _Change(advice, with_subject(offers=(*subject.offers, offer)), improves_others=is_leader)
    for tolerance, condition in TOLERANCES.items():
        may_claim = kind.faults is None or tolerance in kind.on_request
        if may_claim and tolerance not in subject.tolerates:
            advice = f'{condition}, add "{tolerance}" to tolerates in {file}'
            yield _Change(advice, with_subject(tolerates=(*subject.tolerates, tolerance)))
    if subject.claims_durability and not subject.data_files:
        advice = f"if it should notice damaged files, name them as data_files in {file}"
        yield _Change(advice, with_subject(data_files=("*",)))
    if not has_virtual_time(target.backend) and obstacle_here("sim", subject) is None:
        advice = "run it in virtual time, too, with --backend sim"
        yield _Change(advice, replace(target, backend="sim", transport=None))
