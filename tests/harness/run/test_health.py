"""A run does not end while a node that has just noticed a partition may still recover."""

from unittest.mock import AsyncMock

from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.compiler import compile_campaign
from harness.run.after_heal import health
from harness.run.after_heal.recovery import Recovery
from harness.run.execution import execute

LATE_PARTITION_SEED = 437
"""With this seed, node 2 calls itself partitioned 89 ms after the heal."""


def partition_verdict(plan):
    return next(result.validity for result in execute(plan).verdict.results if result.checker == "partition")


def test_a_partition_that_is_noticed_after_the_heal_is_judged(monkeypatch):
    campaign = read_campaign(bundled()["swarm-voters"])
    plan = compile_campaign(campaign, LATE_PARTITION_SEED, source="test")
    monkeypatch.setattr(Recovery, "_repeat_load", AsyncMock(return_value=True))  # it would give the node its time
    with monkeypatch.context() as without_wait:
        without_wait.setattr(health, "_unhealthy_reports", lambda *_: [])
        assert partition_verdict(plan) == "unknown"
    assert partition_verdict(plan) == "valid"
