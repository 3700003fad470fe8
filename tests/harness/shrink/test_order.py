"""Each way to make a plan simpler lowers the one order, and its opposite raises it."""

from functools import partial

import pytest
from msgspec.structs import replace

from faults.kinds.cut import partition
from faults.kinds.kill import Kill
from faults.kinds.lie import Change, Lie
from faults.kinds.lost_reply import LostReply
from faults.planned import At, PlannedFault, Trigger
from harness.explain.leaders import with_questions
from harness.plan.bundled import bundled
from harness.plan.campaign import Network, read_campaign
from harness.plan.compiler import compile_campaign
from harness.plan.scheduling import Scheduling
from harness.shrink import simpler
from harness.shrink.order import simplicity

CHANGES = (Change("garble", ("hash",)), Change("add", ("view",), 1))
FAULTS = [
    Kill(nodes=(0, 1), disk="torn"),
    partition(((0, 1), (1, 0)), in_flight=True)[0],
    LostReply(nodes=(0, 1), every=3),
    Lie(0, (1, 2), "vote", CHANGES, others="forged", truth="last", keeps_ns=5, delay_ns=5, backing="at-once"),
]


@pytest.fixture(scope="module")
def plan():
    plan = compile_campaign(read_campaign(bundled()["registers"]), 0, source="registers")
    operations = tuple(replace(op, node=0, again=1, request=0) for op in plan.operations[10:14])
    cluster = replace(plan.cluster, disk_sync_ns_max=10**8, network=Network(latency_ms=50.0))
    scheduling = Scheduling(stall_share=0.1, clock_stall_share=0.1)
    objects = (*plan.objects, replace(plan.objects[0], name="spare"))
    return replace(plan, operations=operations, faults=(), cluster=cluster, scheduling=scheduling, objects=objects)


@pytest.mark.parametrize(
    "change",
    [
        simpler.in_half_the_time,
        simpler.sooner,
        simpler.shorter,
        simpler.small_values,
        simpler.without_last_node,
        simpler.without_spare_objects,
        simpler.without_stalls,
        simpler.without_clock_stalls,
        simpler.with_ordinary_disks,
        simpler.with_ordinary_network,
        simpler.with_punctual_loops,
        partial(simpler.with_each, again=None),
        partial(simpler.with_each, request=None),
    ],
)
def test_a_simpler_setting_comes_first(plan, change):
    assert simplicity(change(plan)) < simplicity(plan)


@pytest.mark.parametrize("fault", FAULTS, ids=lambda fault: type(fault).__name__)
def test_each_milder_fault_comes_first(plan, fault):
    harsh = replace(plan, faults=(PlannedFault(id="f", fault=fault, start=Trigger("acknowledge", 0, 9)),))
    milder = list(simpler.with_milder_fault(harsh, 0))
    assert milder
    assert max(map(simplicity, [*milder, *simpler.with_earlier_trigger(harsh, 0)])) < simplicity(harsh)


def test_a_later_start_counts_only_with_a_deletion(plan):
    later = simpler.nudged(plan, 3)
    assert simplicity(replace(later, operations=later.operations[1:])) < simplicity(plan) < simplicity(later)


def test_a_fault_is_a_step_and_a_question_for_the_leader_is_none(plan):
    kill = PlannedFault(id="f", fault=Kill(nodes=(0,)), start=At(0))
    assert simplicity(with_questions(plan, every_ns=10**9)) == simplicity(plan)
    assert simplicity(replace(plan, faults=(kill,))).steps == simplicity(plan).steps + 1
