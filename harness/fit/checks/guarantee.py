"""Describes in one sentence what the checkers demand of a subject.

Each campaign has a sentence `shows`, which tells the user what a passed run has shown.  In a bundled campaign, that
sentence was written for the reference mesh, and may promise more than another subject does.  So `Fitting` and the list
of campaigns use `describe_guarantee` instead.  A sentence that the user wrote is never replaced.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import cache

from harness.plan.bundled import bundled, large
from harness.plan.campaign import Campaign, read_campaign
from harness.subjects.claims import demand_on
from harness.subjects.subject import Subject


def describe_guarantee(subject: Subject, types: Iterable[str]) -> str:
    """Return the sentence "In SUBJECT, ...", with one clause for each distinct demand on these data types."""
    demands = dict.fromkeys(demand_on(type, subject) for type in types)
    clauses = " and ".join(demands) or "the nodes agree on their members"
    return f"In {subject.name}, {clauses}."


def has_users_sentence(campaign: Campaign) -> bool:
    """Return whether the user wrote the campaign's `shows`: no bundled campaign of that name has the same one."""
    return campaign.shows not in _bundled_sentences(campaign.name)


@cache
def _bundled_sentences(name: str) -> tuple[str, ...]:
    """Return `shows` and `fit.shows` of the bundled campaign `name`, or nothing if there is no such campaign."""
    path = (bundled() | large()).get(name)
    if path is None:
        return ()
    campaign = read_campaign(path)
    return campaign.shows, campaign.fit.shows
