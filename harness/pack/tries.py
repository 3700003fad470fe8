"""The tries by which a replay looks for a failure in another build.

Any change of a program moves its threads and its elections, so the stored seed may pass although the bug is still
there.  The tries keep the steps and their times, and change the seed.  `pack` counts how many of them fail with the
faulty build, so that a replay can say what passed tries prove.

The tries also renumber the nodes, because the seed decides who leads.  If only a few have failed with the faulty build,
a replay makes up to TRIES_MAX, so that the faulty build would pass them all with a chance of about CHANCE_MAX.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Sequence
from typing import NamedTuple

from checkers.words import counted
from harness.explain.render import failing_anomalies
from harness.plan.plan import Plan
from harness.run.execution import Result
from harness.search.known_bugs.nearby import seed_variants as seed_variants
from harness.support.output import say

TRIES, TRIES_MAX = 12, 40
"""A rare failure gets more tries than the usual ones."""
SECONDS = 300.0
"""No try begins after this time."""
CHANCE_MAX = 0.05
"""The tries speak for a repair only if the faulty build would pass them all so seldom."""


class Tries(NamedTuple):
    """`failed` tries have shown the stored failure, and `other` ones another.  An `unknown` try proves nothing."""

    made: int = 0
    failed: int = 0
    other: int = 0
    unknown: int = 0


def tries_needed(before: Tries | None) -> int:
    """Return how many passed tries would speak for a repair.  `before` are those of the build that had the failure."""
    needed = TRIES
    if before is not None and before.failed:
        while needed < TRIES_MAX and _chance_to_pass(needed, before) > CHANCE_MAX:
            needed += 1
    return needed


def _chance_to_pass(count: int, before: Tries) -> float:
    return (1 - before.failed / before.made) ** count


def make_tries(
    plan: Plan,
    anomalies: Sequence[str],
    run: Callable[[Plan], Result],
    seconds: float = SECONDS,
    *,
    before: Tries | None = None,
) -> Tries:
    """`run` carries out one plan.  Each try prints a line."""
    tries = Tries()
    needed = tries_needed(before)
    end = time.monotonic() + seconds
    for number, (words, variant) in enumerate(seed_variants(plan, needed), 1):
        if time.monotonic() > end:
            break
        verdict = run(variant).verdict
        shown = failing_anomalies(verdict)
        if not set(anomalies).isdisjoint(shown):
            tries = tries._replace(failed=tries.failed + 1)
        elif not plan.expect.allowed.issuperset(name.partition("/")[2] for name in shown):
            tries = tries._replace(other=tries.other + 1)
        elif verdict.validity == "unknown":
            tries = tries._replace(unknown=tries.unknown + 1)
        tries = tries._replace(made=number)
        say(f"  try {number} of {needed}, {words}: {', '.join(shown) or verdict.validity}", file=sys.stderr)
    return tries


def conclusion(tries: Tries, before: Tries | None) -> list[str]:
    """Say what the tries prove.  `before` are those of the build that had the failure, if they are known."""
    count = f"the failure came in {tries.failed} of {_tries(tries.made)}"
    if tries.unknown:
        count += f"; {tries.unknown} of them had an unknown verdict"
    if tries.other:
        count += f"; {tries.other} of them showed another anomaly"
    if before is not None:
        count += f". With the packed build it came in {before.failed} of {before.made}"
    if tries.failed:
        return [count, "so this build has the failure, too"]
    if tries.other:
        return [count, "so this build fails in another way"]
    if tries.unknown == tries.made:
        return [count, "that proves nothing"]
    if before is None:
        return [count, "that may be chance, because it is not known how often other seeds had failed. Run a sweep, too"]
    if _chance_to_pass(tries.made - tries.unknown, before) > CHANCE_MAX:
        return [count, "that proves little, because the packed build could pass so many tries, too. Run a sweep"]
    return [count, "so this schedule has probably lost its failure. A sweep looks for other ways to the bug"]


def _tries(count: int) -> str:
    return counted(count, "try") if count == 1 else f"{count} tries"
