"""The schedules near a known failure.  They are tried when its own schedule passes with another trace.

A smallest schedule has no slack.  If each request takes 30 ms longer, its kill comes before the write that it is to
lose.  If another node wins the first election, its partition hits a follower.  So a pass says little, unless these
pass, too:

1. The same steps at other times.  The first of them leave each operation the time that it takes now.
2. The same steps with other seeds, and on other nodes.
3. The plan before shrinking, with its own seed and with others.  It costs the most, but it has many chances to hit.

A project with many fixed bugs would spend minutes on these runs at each commit.  So all failures of one command share
a number of tries.  Each failure keeps the first few of its list, which have found the most.  The trace hash of the run
that has passed chooses its other tries, so later commits try other schedules.

The list depends only on the plans and on the run that has passed.  So each call tries the same schedules.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterator
from itertools import zip_longest
from random import Random
from statistics import median_low
from typing import NamedTuple

from msgspec.structs import replace

from checkers.words import duration
from faults.kinds.kind import LinksFault, NodesFault
from faults.planned import At, PlannedFault
from harness.explain.leaders import without_questions
from harness.explain.schedule import size
from harness.plan.campaign import Expect
from harness.plan.check import check_plan
from harness.plan.limits import MILLISECOND, SECOND
from harness.plan.plan import Plan
from harness.run.execution import Result
from harness.shrink.frozen import is_reactive
from harness.shrink.other_leader import turned
from harness.support.errors import BadInput

SHIFTS_NS = (7 * MILLISECOND, 130 * MILLISECOND, 1100 * MILLISECOND)
"""No usual interval of heartbeats divides them."""
STRETCHES = (1.5, 3, 10)
OTHER_SEEDS = 8
WHOLE_RUNS = 6
SHARED_SHORT, SHARED_LONG = 340, 40
"""The tries that all failures of one command share."""
SHORT_MIN = 4
LONG_PLAN = 500
"""A plan with more steps costs as much as one before shrinking, and gets as few tries."""
LONGER_MAX_NS = 20 * SECOND
"""No load gets longer by more than this."""
RENUMBERED_MAX = 6
"""A larger cluster would spend all tries on one seed."""


class Nearby(NamedTuple):
    """`change` says in words how the plan differs.  With `has_same_steps`, it is as small as the failure's own."""

    change: str
    plan: Plan
    has_same_steps: bool = True


class Tries(NamedTuple):
    """The most runs for one failure: of its smallest schedule, and of long plans."""

    short: int
    long: int

    @classmethod
    def for_one_of(cls, failures: int) -> Tries:
        share = max(1, failures)
        return cls(max(SHORT_MIN, SHARED_SHORT // share), max(1, SHARED_LONG // share))


def nearby_schedules(passed: Result, before_shrinking: Plan | None, tries: Tries) -> list[Nearby]:
    """Return the schedules near that of the run which has `passed`."""
    plan = without_questions(passed.plan)
    short: list[Nearby] = []
    long: list[Nearby] = []
    if size(plan) > LONG_PLAN or is_reactive(plan):
        long += [Nearby(change, other) for change, other in _with_other_seeds(plan, WHOLE_RUNS)]
    else:
        other_seeds = (Nearby(change, other) for change, other in seed_variants(plan, OTHER_SEEDS))
        pairs = zip_longest(_at_other_times(plan, _latency_ns(passed)), other_seeds)
        short += [nearby for pair in pairs for nearby in pair if nearby is not None]
    if before_shrinking is not None:
        # The other checkers could find another bug, which says nothing about this one.
        names = {check.name for check in plan.checks}
        checks = tuple(check for check in before_shrinking.checks if check.name in names)
        whole = replace(before_shrinking, checks=checks or plan.checks, expect=Expect())
        long.append(Nearby("the plan before shrinking", whole, has_same_steps=False))
        for change, other in _with_other_seeds(whole, WHOLE_RUNS - 1):
            long.append(Nearby(f"the plan before shrinking and {change}", other, has_same_steps=False))
    random = Random(passed.trace_hash or "")
    short, long = ([near for near in found if near.plan != plan and _can_run(near.plan)] for found in (short, long))
    return [*_chosen(short, tries.short, random), *_chosen(long, tries.long, random)]


def _chosen(schedules: list[Nearby], count: int, random: Random) -> list[Nearby]:
    """Return `count` of the schedules in their order: half of them from the front, and the others drawn."""
    if len(schedules) <= count:
        return schedules
    first = count // 2
    drawn = sorted(random.sample(range(first, len(schedules)), count - first))
    return [*schedules[:first], *(schedules[index] for index in drawn)]


def _can_run(plan: Plan) -> bool:
    try:
        check_plan(plan, "")
    except BadInput:
        return False
    return True


def _latency_ns(run: Result) -> int:
    """Return how long an operation takes.  Those that a fault has hit say nothing, so the final reads count, too."""
    answered = [op for op in run.evidence.operations if op.ok and op.object]
    telling = [op for op in answered if op.writes] or answered
    return median_low([op.end_ns - op.start_ns for op in telling] or [0])


def _at_other_times(plan: Plan, latency_ns: int) -> Iterator[Nearby]:
    if not size(plan):
        return
    gaps_ns = [latency_ns, 2 * latency_ns + MILLISECOND, 4 * latency_ns + 100 * MILLISECOND]
    changes = {f"{duration(gap_ns / SECOND)} more after each operation": _spread(plan, gap_ns) for gap_ns in gaps_ns}
    changes |= {f"its times stretched by {factor:g}": _stretched(plan, factor) for factor in STRETCHES}
    changes |= {f"its steps {duration(shift_ns / SECOND)} later": _shifted(plan, shift_ns) for shift_ns in SHIFTS_NS}
    for change, other in changes.items():
        if other.load_ns <= plan.load_ns + LONGER_MAX_NS:
            yield Nearby(change, other)


def _spread(plan: Plan, gap_ns: int) -> Plan:
    starts_ns = sorted(op.at_ns for op in plan.operations)
    return _retimed(plan, lambda ns: ns + gap_ns * bisect_left(starts_ns, ns))


def _stretched(plan: Plan, factor: float) -> Plan:
    return _retimed(plan, lambda ns: round(ns * factor))


def _shifted(plan: Plan, shift_ns: int) -> Plan:
    return _retimed(plan, lambda ns: ns + shift_ns)


def _retimed(plan: Plan, new_time: Callable[[int], int]) -> Plan:
    """`new_time` must keep the order of all times."""

    def retimed(fault: PlannedFault) -> PlannedFault:
        if not isinstance(fault.start, At):
            return fault
        start_ns = new_time(fault.start.at_ns)
        if fault.duration_ns is not None:
            fault = replace(fault, duration_ns=new_time(fault.start.at_ns + fault.duration_ns) - start_ns)
        return replace(fault, start=At(start_ns))

    operations = tuple(replace(op, at_ns=new_time(op.at_ns)) for op in plan.operations)
    return replace(plan, operations=operations, faults=tuple(map(retimed, plan.faults)), load_ns=new_time(plan.load_ns))


def _with_other_seeds(plan: Plan, count: int) -> Iterator[tuple[str, Plan]]:
    for number in range(1, count + 1):
        other = _with_later_seed(plan, number)
        yield f"seed {other.seed}", other


def _with_later_seed(plan: Plan, by: int) -> Plan:
    return replace(plan, seed=(plan.seed + by) % (1 << 63))


def seed_variants(plan: Plan, count: int) -> Iterator[tuple[str, Plan]]:
    """Yield plans with the same steps and times but other seeds, each with what differs in words.

    A seed decides who leads, while most steps name their nodes.  So each seed is tried with the nodes renumbered in a
    circle, and one of these tries meets the leader.
    """
    turns = plan.cluster.nodes if _can_be_renumbered(plan) else 1
    for number in range(1, count + 1):
        seeds, by = divmod(number, turns)
        variant = _with_later_seed(plan, seeds)
        if by:
            yield f"seed {variant.seed}, node {by} in place of node 0", _renumbered(variant, by)
        else:
            yield f"seed {variant.seed}", variant


def _can_be_renumbered(plan: Plan) -> bool:
    """Scenes and a user's faults choose their nodes during the run."""
    count = plan.cluster.nodes
    are_alike = len(plan.core) == plan.electable == count and not plan.cluster.seeds
    name_nodes = all(isinstance(f.fault, LinksFault | NodesFault) and isinstance(f.start, At) for f in plan.faults)
    return are_alike and name_nodes and count <= RENUMBERED_MAX


def _renumbered(plan: Plan, by: int) -> Plan:
    count = plan.cluster.nodes
    operations = [
        replace(op, node=(op.node + by) % count, again=None if op.again is None else (op.again + by) % count)
        for op in plan.operations
    ]
    faults = [fault if fault.leader else turned(fault, by, count) for fault in plan.faults]
    return replace(plan, operations=tuple(operations), faults=tuple(faults))
