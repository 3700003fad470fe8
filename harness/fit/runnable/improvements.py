"""Finds the changes of a subject file, or of the backend, with which the most skipped campaigns could run.

Each change is tried on a copy of the subject.  So a change is proposed only if it helps this subject on this machine.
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
TOLERANCES: dict[Tolerated, str] = {
    "kills": "if it should survive restarts",
    "duplicates": "if it should survive duplicated messages",
    "skew": "if it should survive wrong clocks",
    "lost-disks": "if it should survive the loss of a disk",
    "leaves": "if it should survive the loss of a node for good",
}
"""The other words of `tolerates` are for the few systems whose authors look for them, such as "byzantine"."""


class Improvement(NamedTuple):
    advice: str
    campaigns: list[str]
    """The skipped campaigns that can then run."""


class _Change(NamedTuple):
    advice: str
    where: RunTarget
    improves_others: bool = False
    """Whether the campaigns that already run gain, too.  Such a change comes first."""


def find_improvements(skipped: Iterable[Path], where: RunTarget) -> list[Improvement]:
    """Return the changes that let some of the `skipped` campaigns run, the best first.  Raises BadInput."""
    changes = list(_changes(where))
    if not changes and not advice_on_hooks(where.subject):
        return []
    campaigns = [read_campaign(path) for path in skipped]
    plans = [plan_for(campaign, 0, where, source=campaign.name, outline=True) for campaign in campaigns]
    ranked = []
    for change in changes:
        changed = change.where
        names = []
        for campaign, plan in zip(campaigns, plans, strict=True):
            # Fitting is costly, so the plan for the unchanged subject decides whether a campaign is fitted again.
            if plan_obstacles(plan, changed.backend, changed.subject):
                continue
            if not campaign_obstacles(campaign, changed, source=campaign.name):
                names.append(campaign.name)
        if names:
            ranked.append(((change.improves_others, len(names)), Improvement(change.advice, names)))
    ranked.sort(key=lambda entry: entry[0], reverse=True)
    found = [improvement for _, improvement in ranked]
    with_lies = [campaign.name for campaign, plan in zip(campaigns, plans, strict=True) if _needs_lies(plan)]
    if with_lies and (advice := advice_on_hooks(where.subject)):  # first, because it concerns what the file claims
        found.insert(0, Improvement(advice, with_lies))
    return found


def _needs_lies(plan: Plan) -> bool:
    return "lie" in plan.requires or bool(liar_seats(plan.faults))


def _changes(where: RunTarget) -> Iterator[_Change]:
    subject = where.subject
    if subject.file is None:
        return
    kind, file = subject.kind, subject.file.name

    def with_subject(**fields: object) -> RunTarget:
        return replace(where, subject=replace(subject, **fields))

    for offer, condition in OFFERS.items():
        is_leader = offer == "leader"
        if offer in subject.offers or offer not in kind.offers or (is_leader and not subject.needs_majority):
            continue
        advice = f'{condition}, add "{offer}" to offers in {file}'
        yield _Change(advice, with_subject(offers=(*subject.offers, offer)), improves_others=is_leader)
    for word, condition in TOLERANCES.items():
        may_claim = kind.faults is None or word in kind.on_request
        if may_claim and word not in subject.tolerates:
            advice = f'{condition}, add "{word}" to tolerates in {file}'
            yield _Change(advice, with_subject(tolerates=(*subject.tolerates, word)))
    if subject.claims_durability and not subject.data_files:
        advice = f"if it should notice damaged files, name them as data_files in {file}"
        yield _Change(advice, with_subject(data_files=("*",)))
    if not has_virtual_time(where.backend) and obstacle_here("sim", subject) is None:
        advice = "run it in virtual time, too, with --backend sim"
        yield _Change(advice, replace(where, backend="sim", transport=None))
