"""For another system than the reference mesh, the heal ends everything, and our backlog uses up no deadline."""

import pytest
from msgspec.structs import replace

from faults.kinds.link import Link
from harness.fit.fit import SIMULATOR, RunTarget, plan_for
from harness.plan.bundled import bundled, large
from harness.plan.campaign import campaign_from, read_campaign
from harness.plan.network import poor_links
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from tests.harness.search.test_swarms import campaign, example

SERVER, CLASS = example("async-set", tolerates=()), example("gossip-log")
ONE_AT_A_TIME = """
import asyncio

class Sets:
    def __init__(self, node):
        self.sets, self.turn, self.takes_s = {}, asyncio.Lock(), node.options["takes_s"]

    async def add(self, key, value):
        async with self.turn:
            await asyncio.sleep(self.takes_s)
            self.sets.setdefault(key, set()).add(value)

    async def read(self, key):
        async with self.turn:
            await asyncio.sleep(self.takes_s if key in self.sets else 0)
            return list(self.sets.get(key, ()))

async def start(node):
    return Sets(node)
"""


def planned(name, where, seed=0):
    return plan_for(read_campaign((bundled() | large())[name]), seed, where, source=name, outline=True)


def test_no_bundled_campaign_leaves_an_adapter_a_poor_network():
    for name, file in (bundled() | large()).items():
        campaign = read_campaign(file)
        for seed in range(4 if name.startswith("swarm") else 1):
            assert not poor_links(plan_for(campaign, seed, SERVER, source=name, outline=True).cluster), name


@pytest.mark.parametrize("where", [SERVER, CLASS])
def test_the_slow_network_becomes_a_fault_until_the_heal(where):
    plan = planned("distant-pair", where)
    [slow] = [fault for fault in plan.faults if isinstance(fault.fault, Link)]
    assert not poor_links(plan.cluster) and (slow.start.at_ns, slow.duration_ns) == (0, None)
    assert plan.cluster.network.latency_ms + slow.fault.latency_ms == 300


def test_each_pair_of_regions_gets_its_own_fault():
    latencies = {fault.fault.latency_ms for fault in planned("regions", SERVER).faults}
    assert {54, 79, 119} <= latencies


def test_the_reference_mesh_and_a_users_campaign_keep_their_network():
    assert poor_links(planned("distant-pair", SIMULATOR).cluster)
    mine = replace(campaign("distant-pair"), is_bundled=False)
    assert poor_links(plan_for(mine, 0, SERVER, source="-", outline=True).cluster)


def test_the_slow_disks_of_a_class_are_quick_after_the_load():
    assert not planned("power-cuts", SIMULATOR).quick_disks_after_load
    plan = plan_for(campaign("opening-power-loss"), 0, CLASS, source="-")

    def recovery_ns(plan):
        phases = {phase.phase: phase.t for _, phase in execute(plan, subject=CLASS.subject).evidence.phases}
        return phases["done"] - phases["final"]

    assert recovery_ns(plan) < recovery_ns(replace(plan, quick_disks_after_load=False))


@pytest.mark.parametrize(
    ("takes_s", "awaits_backlog", "passes"), [(0.3, True, True), (0.3, False, False), (1.5, True, False)]
)
def test_our_backlog_uses_up_no_deadline(tmp_path, takes_s, awaits_backlog, passes):
    """With 1.5 s for each request, the program is too slow for the clients even without a backlog."""
    (tmp_path / "sets.py").write_text(ONE_AT_A_TIME)
    file = tmp_path / "subject.toml"
    keys = 'name = "sets"\nadapter = "sets.py"\ntypes = ["gset"]\ndurable = false'
    file.write_text(f"{keys}\noptions.takes_s = {takes_s}")
    load = {"type": "gset", "objects": 1, "rate": 40, "clients": 40}
    tables = {"name": "x", "shows": "-", "cluster": {"nodes": 1}, "load": {"duration_s": 3}, "workloads": [load]}
    where = RunTarget("sim", read_subject(file))
    plan = plan_for(campaign_from(tables, source="-"), 0, where, source="-")
    assert plan.awaits_backlog
    verdict = execute(replace(plan, awaits_backlog=awaits_backlog), subject=where.subject).verdict
    after_heal = [found for found in verdict.results if found.checker in ("recovery", "convergence")]
    assert all(found.validity == "valid" for found in after_heal) == passes
