"""Says in words what the checkers demand of a subject.

The `shows` of a bundled campaign was written for the reference mesh, and may promise more than another subject does.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import cache

from harness.plan.bundled import bundled, large
from harness.plan.campaign import Campaign, read_campaign
from harness.subjects.claims import demand_on
from harness.subjects.subject import Subject


def describe_guarantee(subject: Subject, types: Iterable[str]) -> str:
    """Return a sentence about the subject's objects of these types."""
    demands = dict.fromkeys(demand_on(type, subject) for type in types)
    return f"In {subject.name}, {' and '.join(demands) or 'the nodes agree on their members'}."


def has_users_sentence(campaign: Campaign) -> bool:
    """Whether the user wrote the campaign's `shows`: no bundled campaign of that name has the same sentence."""
    return campaign.shows not in _bundled_sentences(campaign.name)


@cache
def _bundled_sentences(name: str) -> tuple[str, ...]:
    path = (bundled() | large()).get(name)
    if path is None:
        return ()
    campaign = read_campaign(path)
    return campaign.shows, campaign.fit.shows
