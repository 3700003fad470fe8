"""Passes for a program with threads, in which a miss proves little.

Equal plans give equal runs.  But each deleted step changes all later races, so a failure that needs a race mostly goes
with it.  A cut then needs several tries.  `nudged` gives each try other races, and leaves the plan as readable.

Such runs are slow, too.  So these passes spare the operations that the anomaly cites, which are almost always needed.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from functools import partial
from itertools import islice
from operator import attrgetter

from msgspec.structs import replace

from faults.planned import PlannedFault
from harness.explain.schedule import size
from harness.plan.plan import Plan, PlannedOperation
from harness.run.execution import Result
from harness.shrink import clues
from harness.shrink.cuts import large_cuts
from harness.shrink.other_leader import endings
from harness.shrink.passes import Best, Pass, fewer
from harness.shrink.simpler import nudged
from harness.shrink.witness import FEW_STEPS

WITNESS_CUTS = 4
"""The later ones keep nearly all steps, and the other passes do as well."""


def may_miss_by_chance(plan: Plan) -> bool:
    """A plan that is short enough to read is not worth further tries."""
    return plan.scheduling is not None and size(plan) > FEW_STEPS


def with_large_cuts(best: Best, run: Callable[[], Result], target: str) -> Pass:
    """`run()` returns a run of `best()`."""
    if may_miss_by_chance(best()):
        with_faults = (cut.plan for cut in large_cuts(best(), run(), target) if cut.plan.faults)
        yield islice(with_faults, WITNESS_CUTS)
    if may_miss_by_chance(best()):
        yield endings(best())


def with_nudged_cuts(best: Best, run: Result, target: str, nudges: int) -> Pass:
    """Try the deletions of faults and operations once more.  `run` is that of `best()` before the first candidate."""

    def with_faults(plan: Plan, faults: tuple[PlannedFault, ...]) -> Plan:
        return nudged(clues.with_faults(plan, faults), nudges)

    yield from with_fewer_uncited(best, run, target, nudges=nudges)
    yield from fewer(best, attrgetter("faults"), with_faults)


def with_fewer_uncited(best: Best, run: Result, target: str, *, nudges: int = 0, parts_max: int = 0) -> Pass:
    cited = clues.cited_ids(run, target)

    def with_uncited(plan: Plan, uncited: tuple[PlannedOperation, ...]) -> Plan:
        kept = cited.union(op.id for op in uncited)
        return nudged(replace(plan, operations=tuple(op for op in plan.operations if op.id in kept)), nudges)

    return fewer(best, partial(_others_than, cited), with_uncited, parts_max=parts_max)


def _others_than(ids: Collection[int], plan: Plan) -> list[PlannedOperation]:
    return [op for op in plan.operations if op.id not in ids]
