"""Checks a fix by running the schedule of a failure again with other seeds.

Any change to a program shifts its threads and its elections, so the stored seed may pass although the bug is still
there.  So if `knhk replay` passes with a changed program, it continues with *tries*.  A try keeps the *schedule*, which
is the operations and faults with their times, but changes the seed.  The tries also renumber the nodes, because the
seed decides which node leads.

What passing tries prove depends on how often the buggy build fails them.  `knhk pack` measures that *baseline*, and
stores it in the folder.  For example, if 2 of 12 tries failed, the buggy build would pass 17 tries with a probability
of (10/12)**17, which is below FALSE_PASS_PROBABILITY_MAX.  So the replay makes 17 tries.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Sequence
from typing import NamedTuple

from harness.explain.render import failing_anomalies
from harness.plan.plan import Plan
from harness.run.execution import Result
from harness.search.known_bugs.nearby import seed_variants
from harness.support.output import say

TRIES, TRIES_MAX = 12, 40
"""The default number of tries, and the maximum for a failure that is rare in the baseline."""
BUDGET_S = 300.0
"""No further try starts after this time."""
FALSE_PASS_PROBABILITY_MAX = 0.05
"""Passing tries are evidence of a fix only if the buggy build would pass them all with at most this probability."""


class Tries(NamedTuple):
    """The counts of a series of tries.

    `failed` tries reproduced the stored failure, and `other` tries found a different one.  `unknown` tries had an
    unknown verdict, and prove nothing.
    """

    made: int = 0
    failed: int = 0
    other: int = 0
    unknown: int = 0


def tries_needed(before: Tries | None) -> int:
    """Return how many tries must pass as evidence of a fix.  `before` is the baseline, if it is known."""
    needed = TRIES
    if before is not None and before.failed:
        while needed < TRIES_MAX and _false_pass_probability(needed, before) > FALSE_PASS_PROBABILITY_MAX:
            needed += 1
    return needed


def _false_pass_probability(count: int, before: Tries) -> float:
    """Return the probability that the buggy build passes `count` tries."""
    return (1 - before.failed / before.made) ** count


def make_tries(
    plan: Plan,
    anomalies: Sequence[str],
    run: Callable[[Plan], Result],
    budget_s: float = BUDGET_S,
    *,
    before: Tries | None = None,
) -> Tries:
    """Run variants of `plan`, print a line for each, and count how many reproduce one of `anomalies`.

    `run` executes one plan.  `before` is the baseline, if it is known.
    """
    tries = Tries()
    needed = tries_needed(before)
    deadline = time.monotonic() + budget_s
    for number, (description, variant) in enumerate(seed_variants(plan, needed), 1):
        if time.monotonic() > deadline:
            break
        verdict = run(variant).verdict
        found = failing_anomalies(verdict)
        if not set(anomalies).isdisjoint(found):
            tries = tries._replace(failed=tries.failed + 1)
        elif not plan.expect.allowed.issuperset(name.partition("/")[2] for name in found):
            tries = tries._replace(other=tries.other + 1)
        elif verdict.validity == "unknown":
            tries = tries._replace(unknown=tries.unknown + 1)
        tries = tries._replace(made=number)
        say(f"  try {number} of {needed}, {description}: {', '.join(found) or verdict.validity}", file=sys.stderr)
    return tries


def conclusion(tries: Tries, before: Tries | None) -> list[str]:
    """Return two lines: the counts, and what they prove.  `before` is the baseline, if it is known."""
    summary = f"the failure was reproduced in {tries.failed} of {_count_tries(tries.made)}"
    if tries.unknown:
        summary += f"; {tries.unknown} of them had an unknown verdict"
    if tries.other:
        summary += f"; {tries.other} of them showed another anomaly"
    if before is not None:
        summary += f". With the packed build it was reproduced in {before.failed} of {before.made}"
    if tries.failed:
        return [summary, "so this build has the failure, too"]
    if tries.other:
        return [summary, "so this build fails in another way"]
    if tries.unknown == tries.made:
        return [summary, "that proves nothing"]
    if before is None:
        return [
            summary,
            "that may be chance, because it is unknown how often other seeds failed. Run a sweep, too",
        ]
    if _false_pass_probability(tries.made - tries.unknown, before) > FALSE_PASS_PROBABILITY_MAX:
        return [summary, "that proves little, because the packed build could pass so many tries, too. Run a sweep"]
    return [
        summary,
        "so the failure is probably fixed for this schedule. A sweep looks for other ways to trigger the bug",
    ]


def _count_tries(count: int) -> str:
    return "1 try" if count == 1 else f"{count} tries"
