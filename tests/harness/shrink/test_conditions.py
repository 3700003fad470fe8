"""A smallest schedule names a slow disk or a slow network if its failure needs it, and only then."""

import pytest

import knhk
from harness.explain.conditions import condition_lines
from harness.explain.schedule import schedule_lines
from harness.fit.fit import SIMULATOR, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.run.target import where_to
from harness.shrink.smallest import find_smallest, found_lines
from tests.further_cases import nightly

ADAPTER = """
import asyncio, os, time


async def start(node):
    server = await asyncio.start_server(lambda reader, writer: writer.close(), node.ip, 7000)
    return Impatient(node, server)


class Impatient:
    # It invents an element if the step in its options takes more than 15 ms.
    def __init__(self, node, server):
        self.node, self.server, self.elements = node, server, set()

    async def disk(self):
        with open(self.node.data / "log", "a") as file:
            file.write("x")
            file.flush()
            await asyncio.to_thread(os.fsync, file.fileno())

    async def network(self):
        await asyncio.open_connection(self.node.peers[0].ip, 7000)

    async def nothing(self):
        await asyncio.sleep(0.02)

    async def add(self, key, value):
        begun = time.monotonic()
        await getattr(self, self.node.options["step"])()
        if time.monotonic() - begun > 0.015:
            self.elements.add(-1)

    def read(self, key):
        return self.elements
"""
NETWORK = "throughout, also after the heal: 20 ms latency, 0.2 ms jitter on every link"


def failed_run(folder, step):
    (folder / "adapter.py").write_text(ADAPTER)
    (folder / "s.toml").write_text(f'name = "s"\nadapter = "adapter.py"\ntypes = ["gset"]\noptions.step = "{step}"')
    campaign = knhk.campaign(
        "x",
        cluster={"nodes": 2, "disk_sync_ms_max": 200, "deadline_s": 1},
        network={"latency_ms": 20},
        load={"duration_s": 0.5},
        workloads=[{"type": "gset", "rate": 10, "reads": 0.0}],
    )
    return knhk.run(campaign, subject=folder / "s.toml", store=folder)


@pytest.mark.parametrize(
    ("step", "named"), [("disk", ["slow disk"]), *nightly(("network", ["latency"]), ("nothing", []))]
)
def test_only_the_condition_that_the_bug_needs_is_left(tmp_path, step, named):
    failed = failed_run(tmp_path, step)
    slow_disks, start_date, network = condition_lines(failed.plan, "sim")
    assert "slow disk" in slow_disks and str(failed.plan.start_date) in start_date and network == f"    {NETWORK}"
    assert condition_lines(failed.plan, "local") == [f"    {NETWORK}"]
    small = find_smallest(failed.plan, ["set_full/phantom"], where=where_to("sim", tmp_path / "s.toml"))
    conditions = "\n".join(line for line in found_lines(small) if "throughout" in line)
    assert [word for word in ("slow disk", "latency") if word in conditions] == named


@pytest.mark.parametrize(("campaign", "is_slow"), [("distant-pair", True), ("halves", False)])
def test_a_schedule_without_a_run_names_a_slow_network_too(campaign, is_slow):
    plan = plan_for(read_campaign(bundled()[campaign]), 0, SIMULATOR, source=campaign)
    assert any("also after the heal: 300 ms latency" in line for line in schedule_lines(plan)) == is_slow
