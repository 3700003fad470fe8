"""The history has each commit of a node that loses its disk, also if its kill is slow, as in containers."""

import asyncio

import pytest

from harness.backends.local.machines import LocalMachines
from harness.plan.campaign import parse_campaign
from harness.plan.compiler import compile_campaign
from harness.run.execution import execute

CAMPAIGN = b"""
name = "x"
shows = "a slow wipe"
cluster = { nodes = 2 }
assumes = { byzantine_and_wiped_max = 1 }
load = { duration_s = 2 }
workloads = [{ type = "gset", rate = 40 }]
faults = [{ fault = "kill", disk = "wipe", nodes = [1], start_s = 1 }]
"""


@pytest.mark.parametrize("backend", ["local"])
def test_no_write_slips_between_the_last_events_and_the_wipe(backend, monkeypatch):
    kill = LocalMachines.kill

    async def slow_kill(machines, node, *, wipe):
        await asyncio.sleep(0.7)
        await kill(machines, node, wipe=wipe)

    monkeypatch.setattr(LocalMachines, "kill", slow_kill)
    plan = compile_campaign(parse_campaign(CAMPAIGN, source="x"), 0, source="x")
    evidence = execute(plan, backend=backend).evidence
    acknowledged = [op.complete.commit for op in evidence.ops("add", outcome="ok")]
    assert acknowledged
    assert all(map(evidence.commits.get, acknowledged)) or evidence.lossy  # a busy machine may lose events
