"""The three possible outcomes of a seed in a search: judged, left out or lost.

The search gives the `Ledger` exactly one outcome for each seed that it starts.  So no seed can vanish unnoticed, which
could turn a failing search into a passing one.
"""

from __future__ import annotations

from typing import Literal, NamedTuple

from harness.outcome.rules import RuleName
from harness.outcome.seed_result import SeedResult

WhyLost = Literal["hangs", "past-heal", "worker-failed", "no-try-alone", "not-started"]
"""Why a seed has no verdict:

    hangs           its run seemed to hang
    past-heal       its run was already recovering from its faults when the search had to end
    worker-failed   its worker process failed
    no-try-alone    it had to be retried alone on the machine, and no time was left for that
    not-started     its nodes did not start
"""


class Judged(NamedTuple):
    """The seed has run, and its verdict counts."""

    campaign: str
    run: SeedResult


class LeftOut(NamedTuple):
    """The seed says nothing about the subject, according to one of the rules in `harness.outcome.rules`."""

    campaign: str
    seed: int
    rule: RuleName
    detail: str


class Lost(NamedTuple):
    """The seed should have had a verdict, which might have been invalid.  So the search cannot pass."""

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
