"""Makes *nearby schedules*: variations of a known failure's plan, with other times, seeds or nodes.

`retest` runs them when the failure's own plan passes, but with another trace hash than before.  The code has then
changed, and the change may only have moved the bug.  A shrunk plan has no slack: if each request takes 30 ms longer,
its kill comes before the write that it should lose.  If another node wins the first election, its partition hits a
follower.  So the failure counts as gone only if these pass, too:

1. The same steps (operations and faults) at other times.  The first of these variations leave each operation the time
   that it takes now.
2. The same steps with other seeds, and on other nodes.
3. The plan before shrinking, with its own seed and with others.  It costs the most, but has many chances to fail.

A project with many fixed bugs would spend minutes on these runs at each commit.  So all failures of one command share
a number of tries (`TryLimits`).  Half of a failure's tries come from the front of the list above, because those
variations have found the most.  The other half is drawn at random, seeded with the trace hash of the run that passed.
So the same code always gets the same schedules, and later commits get different ones.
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
"""The delays by which all steps are moved.  They are chosen to meet another phase of common heartbeat intervals."""
STRETCHES = (1.5, 3, 10)
"""The factors by which all times are multiplied."""
OTHER_SEEDS = 8
"""The number of variations of a short plan with other seeds or nodes."""
WHOLE_RUNS = 6
"""The number of seeds for a long plan, such as the plan before shrinking."""
SHARED_SHORT, SHARED_LONG = 340, 40
"""The numbers of short and of long nearby schedules that all failures of one command share."""
SHORT_MIN = 4
"""The number of short nearby schedules that each failure gets, however many failures there are."""
SHORT_STEPS_MAX = 500
"""A plan with more steps is long: it costs as much as a plan before shrinking, and gets as few tries."""
EXTRA_LOAD_MAX_NS = 20 * SECOND
"""The maximum time by which a variation may lengthen the load."""
RENUMBERED_NODES_MAX = 6
"""The largest cluster whose nodes are renumbered.  A larger one would spend all its tries on one seed."""


class NearbySchedule(NamedTuple):
    """A variation of a failure's plan."""

    change: str
    """How it differs from the failure's plan, for the user.  For example, "its steps 7 ms later"."""
    plan: Plan
    has_same_steps: bool = True
    """Whether it is as small as the failure's own plan.  False for the plan before shrinking."""


class TryLimits(NamedTuple):
    """The maximum numbers of nearby schedules for one failure: of short plans, and of long ones."""

    short: int
    long: int

    @classmethod
    def for_one_of(cls, failures: int) -> TryLimits:
        """Return the share of one failure in a command that tests so many `failures`."""
        divisor = max(1, failures)
        return cls(max(SHORT_MIN, SHARED_SHORT // divisor), max(1, SHARED_LONG // divisor))


def nearby_schedules(passed: Result, before_shrinking: Plan | None, limits: TryLimits) -> list[NearbySchedule]:
    """Return the variations of the plan of the run that has `passed`, in the order in which to try them."""
    plan = without_questions(passed.plan)
    short: list[NearbySchedule] = []
    long: list[NearbySchedule] = []
    if size(plan) > SHORT_STEPS_MAX or is_reactive(plan):  # a reactive fault chooses its own times and nodes
        long += [NearbySchedule(change, variant) for change, variant in _with_other_seeds(plan, WHOLE_RUNS)]
    else:
        other_times = _at_other_times(plan, _median_latency_ns(passed))
        other_seeds = (NearbySchedule(change, variant) for change, variant in seed_variants(plan, OTHER_SEEDS))
        alternating = (schedule for pair in zip_longest(other_times, other_seeds) for schedule in pair)
        short += [schedule for schedule in alternating if schedule is not None]
    if before_shrinking is not None:
        long += _unshrunk_variants(before_shrinking, plan)
    short = [schedule for schedule in short if schedule.plan != plan and _is_valid(schedule.plan)]
    long = [schedule for schedule in long if schedule.plan != plan and _is_valid(schedule.plan)]
    random = Random(passed.trace_hash or "")
    return [*_choose(short, limits.short, random), *_choose(long, limits.long, random)]


def _unshrunk_variants(before_shrinking: Plan, shrunk: Plan) -> Iterator[NearbySchedule]:
    """Yield the plan before shrinking, with its own seed and with others."""
    # Keep only the checkers of the shrunk plan.  The others could find another bug, which says nothing about this one.
    checker_names = {check.name for check in shrunk.checks}
    checks = tuple(check for check in before_shrinking.checks if check.name in checker_names)
    whole = replace(before_shrinking, checks=checks or shrunk.checks, expect=Expect())
    yield NearbySchedule("the plan before shrinking", whole, has_same_steps=False)
    for change, variant in _with_other_seeds(whole, WHOLE_RUNS - 1):
        yield NearbySchedule(f"the plan before shrinking and {change}", variant, has_same_steps=False)


def _choose(schedules: list[NearbySchedule], count: int, random: Random) -> list[NearbySchedule]:
    """Return `count` of the schedules in their order: half of them from the front, and the others at random."""
    if len(schedules) <= count:
        return schedules
    from_front = count // 2
    drawn = sorted(random.sample(range(from_front, len(schedules)), count - from_front))
    return [*schedules[:from_front], *(schedules[index] for index in drawn)]


def _is_valid(plan: Plan) -> bool:
    try:
        check_plan(plan, "")
    except BadInput:
        return False
    return True


# Other times


def _median_latency_ns(run: Result) -> int:
    """Return the median latency of the run's successful writes.

    If a fault has hit all writes, use the successful reads, which include the final ones.
    """
    succeeded = [op for op in run.evidence.operations if op.ok and op.object]
    measured = [op for op in succeeded if op.writes] or succeeded
    return median_low([op.end_ns - op.start_ns for op in measured] or [0])


def _at_other_times(plan: Plan, latency_ns: int) -> Iterator[NearbySchedule]:
    """Yield the plan with its steps spread, stretched and shifted.  One operation now takes `latency_ns`."""
    if not size(plan):
        return
    gaps_ns = [latency_ns, 2 * latency_ns + MILLISECOND, 4 * latency_ns + 100 * MILLISECOND]
    plans = {f"{duration(gap_ns / SECOND)} more after each operation": _spread(plan, gap_ns) for gap_ns in gaps_ns}
    plans |= {f"its times stretched by {factor:g}": _stretched(plan, factor) for factor in STRETCHES}
    plans |= {f"its steps {duration(shift_ns / SECOND)} later": _shifted(plan, shift_ns) for shift_ns in SHIFTS_NS}
    for change, variant in plans.items():
        if variant.load_ns <= plan.load_ns + EXTRA_LOAD_MAX_NS:
            yield NearbySchedule(change, variant)


def _spread(plan: Plan, gap_ns: int) -> Plan:
    """Return the plan with an extra gap after the start of each operation."""
    starts_ns = sorted(op.at_ns for op in plan.operations)
    return _retimed(plan, lambda ns: ns + gap_ns * bisect_left(starts_ns, ns))


def _stretched(plan: Plan, factor: float) -> Plan:
    return _retimed(plan, lambda ns: round(ns * factor))


def _shifted(plan: Plan, shift_ns: int) -> Plan:
    return _retimed(plan, lambda ns: ns + shift_ns)


def _retimed(plan: Plan, new_time: Callable[[int], int]) -> Plan:
    """Return the plan with `new_time` applied to the times of its steps and of its end.  It must keep their order."""

    def retimed_fault(fault: PlannedFault) -> PlannedFault:
        if not isinstance(fault.start, At):  # an event starts this fault, and not a time
            return fault
        start_ns = new_time(fault.start.at_ns)
        if fault.duration_ns is not None:
            end_ns = new_time(fault.start.at_ns + fault.duration_ns)
            fault = replace(fault, duration_ns=end_ns - start_ns)
        return replace(fault, start=At(start_ns))

    operations = tuple(replace(op, at_ns=new_time(op.at_ns)) for op in plan.operations)
    faults = tuple(map(retimed_fault, plan.faults))
    return replace(plan, operations=operations, faults=faults, load_ns=new_time(plan.load_ns))


# Other seeds and nodes


def _with_other_seeds(plan: Plan, count: int) -> Iterator[tuple[str, Plan]]:
    """Yield the plan with each of the next `count` seeds, after a description of the change."""
    for offset in range(1, count + 1):
        variant = _with_seed_offset(plan, offset)
        yield f"seed {variant.seed}", variant


def _with_seed_offset(plan: Plan, offset: int) -> Plan:
    return replace(plan, seed=(plan.seed + offset) % (1 << 63))


def seed_variants(plan: Plan, count: int) -> Iterator[tuple[str, Plan]]:
    """Yield `count` plans with the same steps and times but other seeds or nodes, each after a description of that.

    The seed decides which node leads, while most steps name fixed nodes.  So each seed is tried with each rotation of
    the node numbers.  In one of these rotations, a fault that was meant for the leader hits the leader again.
    """
    rotations = plan.cluster.nodes if _can_be_renumbered(plan) else 1
    for number in range(1, count + 1):
        seed_offset, rotation = divmod(number, rotations)
        variant = _with_seed_offset(plan, seed_offset)
        if rotation:
            yield f"seed {variant.seed}, node {rotation} in place of node 0", _renumbered(variant, rotation)
        else:
            yield f"seed {variant.seed}", variant


def _can_be_renumbered(plan: Plan) -> bool:
    """Return whether the nodes are few and interchangeable, and each fault names its nodes and its time in the plan.

    Scenes and a user's own faults choose their nodes during the run, so renumbering cannot move them.
    """
    nodes = plan.cluster.nodes
    are_interchangeable = len(plan.core) == plan.electable == nodes and not plan.cluster.seeds
    faults_are_fixed = all(
        isinstance(planned.fault, LinksFault | NodesFault) and isinstance(planned.start, At) for planned in plan.faults
    )
    return are_interchangeable and faults_are_fixed and nodes <= RENUMBERED_NODES_MAX


def _renumbered(plan: Plan, rotation: int) -> Plan:
    """Return the plan with each step moved from node n to node n + `rotation`, modulo the size of the cluster.

    A fault that aims at the leader stays as it is.
    """
    nodes = plan.cluster.nodes

    def rotated(node: int) -> int:
        return (node + rotation) % nodes

    operations = [
        replace(op, node=rotated(op.node), again=None if op.again is None else rotated(op.again))
        for op in plan.operations
    ]
    faults = [fault if fault.leader else turned(fault, rotation, nodes) for fault in plan.faults]
    return replace(plan, operations=tuple(operations), faults=tuple(faults))
