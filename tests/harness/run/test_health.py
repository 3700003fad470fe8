"""A run does not end while a node that has just noticed a partition may still recover."""

from msgspec.structs import replace

from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.compiler import compile_campaign
from harness.run.execution import execute

LATE_PARTITION_SEED = 437
"""With this seed, node 2 calls itself partitioned 89 ms after the heal."""


def partition_verdict(plan):
    return next(result.validity for result in execute(plan).verdict.results if result.checker == "partition")


def test_a_partition_that_is_noticed_after_the_heal_is_judged():
    campaign = read_campaign(bundled()["swarm-voters"])
    plan = compile_campaign(campaign, LATE_PARTITION_SEED, source="test")
    plan = replace(plan, recovery=replace(plan.recovery, repeats_load=False))  # that load would give the node its time
    without_wait = replace(plan, machines=replace(plan.machines, corrections_0_4=False))
    assert partition_verdict(without_wait) == "unknown"
    assert partition_verdict(plan) == "valid"
