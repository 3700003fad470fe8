"""Orders campaigns so that a time limit leaves out only repetitions of what has been tested."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypeVar

from checkers.compose import CHECKERS
from faults.planned import capabilities_needed
from harness.backends.registry import has_virtual_time
from harness.backends.support import kind_named
from harness.fit.fit import plan_for
from harness.fit.runnable.abilities import skipped_faults, without_skipped
from harness.plan.bundled import CAMPAIGNS
from harness.search.work import CampaignProgress

P = TypeVar("P", bound=CampaignProgress)


def broadest_first(campaigns: Sequence[P], seed: int) -> list[P]:
    """Return first a few campaigns that together have each checker and each kind of fault, and then the others.

    The user's own campaigns stay before those.  After them, the next campaign is always the one that adds the most.
    The others keep their order.
    """
    first = [progress for progress in campaigns if not progress.path.resolve().is_relative_to(CAMPAIGNS)]
    bundled = [progress for progress in campaigns if progress not in first]
    untested = {progress: coverage_of(progress, seed) for progress in bundled if progress.seeds_left}
    while any(untested.values()):
        broadest = max(untested, key=lambda progress: len(untested[progress]))
        added = untested.pop(broadest)
        untested = {progress: tested - added for progress, tested in untested.items()}
        first.append(broadest)
    return first + [progress for progress in campaigns if progress not in first]


def coverage_of(progress: CampaignProgress, seed: int) -> set[str]:
    """Return the names of the checkers and of the kinds of faults in this seed of the campaign."""
    where = progress.where
    plan = plan_for(progress.campaign, seed, where, source=progress.path.name, outline=True)
    plan = without_skipped(plan, skipped_faults(plan, where.backend, where.subject))
    simulated = has_virtual_time(where.backend)
    unable = {name for name, checker in CHECKERS.items() if checker.why_not(simulated=simulated)}
    checkers = {f"checker {check.name}" for check in plan.checks if check.name not in unable}
    faults = {f"fault {kind_named(name)}" for fault in plan.faults for name in capabilities_needed(fault)}
    return checkers | faults
