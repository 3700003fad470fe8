"""The outcome of a seed that began.  Each such seed has exactly one."""

from __future__ import annotations

from typing import Literal, NamedTuple

from harness.outcome.rules import RuleName
from harness.outcome.seed_result import SeedResult

WhyLost = Literal["hangs", "past-heal", "worker-failed", "no-try-alone", "not-started"]


class Judged(NamedTuple):
    """The seed has run, and its verdict counts."""

    campaign: str
    run: SeedResult


class LeftOut(NamedTuple):
    """By one of the rules, the seed says nothing about the subject."""

    campaign: str
    seed: int
    rule: RuleName
    detail: str


class Lost(NamedTuple):
    """The seed should have had a verdict, which might have been invalid.  So the search cannot be green."""

    campaign: str
    seed: int
    why: WhyLost
    detail: str


Outcome = Judged | LeftOut | Lost


def outcome_of(campaign: str, run: SeedResult) -> Judged | LeftOut:
    """Return the outcome of a seed whose worker has returned."""
    if run.rule is None:
        return Judged(campaign, run)
    return LeftOut(campaign, run.seed, run.rule, "; ".join(run.lacking))
