"""Some nodes may leave their disks unused, but not all nodes of a durable subject."""

import shutil
from pathlib import Path

import pytest

import knhk
from harness.backends.local.disks import disk_images
from harness.explain.summary import hits_on_subject
from harness.fit.fit import plan_for
from harness.run.execution import execute
from harness.run.target import where_to
from tests.further_cases import nightly
from tests.harness.aio.programs_here import a_program
from tests.harness.namespaces.servers_here import needs_namespaces

PROGRAM = """
import os
from one_copy import *

class Subject(OneCopy):
    async def serve(self, reader, writer):
        if self.node.number == 0 and {writes}:
            with suppress(OSError), open(self.node.data / "journal", "a") as file:
                print(self.now, file=file, flush=True)
                os.fsync(file)
        await super().serve(reader, writer)

async def start(node):
    return await Subject.on(node)
"""
FAULTS = {
    "power loss": {"fault": "kill", "disk": "lose-unsynced"},
    "errors": {"fault": "disk", "error": "io"},
    "slow": {"fault": "slow-disk", "delay_ms": 10},
    "damage": {"fault": "kill", "disk": "bit-flip"},
    "after a write": {"fault": "kill", "after": {"node": 2, "after": "persist", "count": 1}},
}


def run(directory, fault, *, writes=True, nodes=(2,), backend="sim"):
    shutil.copy(Path(__file__).with_name("one_copy.py"), directory)
    subject = a_program(directory, PROGRAM.format(writes=writes), type="register", toml='data_files = ["journal"]')
    start = {} if "after" in FAULTS[fault] else {"start_s": 0.3}
    campaign = knhk.campaign(
        "x",
        cluster={"nodes": 3},
        load={"duration_s": 1},
        workloads=[{"type": "register", "rate": 40, "objects": 1}],
        faults=[FAULTS[fault] | {"nodes": list(nodes), "duration_s": 0.3, **start}],
    )
    return verdict_of(campaign, subject, backend)


def verdict_of(campaign, subject_file, backend="sim"):
    where = where_to(backend, subject_file)
    plan = plan_for(campaign, 1, where, source="x")
    return execute(plan, backend=backend, subject=where.subject, repeat=False).verdict


def exposure(verdict):
    return next(result.validity for result in verdict.results if result.checker == "exposure")


@pytest.mark.parametrize("fault", FAULTS)
def test_a_fault_on_an_idle_disk_is_valid_and_has_no_effect(tmp_path, fault):
    verdict = run(tmp_path, fault)
    assert verdict.validity == "valid"
    assert not any(hits_on_subject(verdict).values())


@pytest.mark.parametrize("fault", ["power loss", "errors", *nightly("slow", "damage", "after a write")])
def test_it_is_unknown_if_no_node_writes(tmp_path, fault):
    assert exposure(run(tmp_path, fault, writes=False)) == "unknown"


@pytest.mark.parametrize(("writes", "validity"), [("True", "valid"), ("self.now > 0.8", "unknown")])
def test_a_fault_must_still_hit_each_disk_in_use(tmp_path, writes, validity):
    assert exposure(run(tmp_path, "slow", writes=writes, nodes=(0, 2))) == validity


@pytest.mark.parametrize(
    ("is_fitted", "writes", "validity"), [(True, True, "valid"), (True, False, "unknown"), (False, True, "unknown")]
)
def test_a_fitted_fault_may_wait_for_more_writes_than_its_node_makes(tmp_path, is_fitted, writes, validity):
    shutil.copy(Path(__file__).with_name("one_copy.py"), tmp_path)
    subject = a_program(tmp_path, PROGRAM.format(writes=writes), type="register")
    triggers = [{"node": 0, "after": "persist", "count": count} for count in (5, 10_000)]
    campaign = knhk.campaign(
        "x",
        fit={"enabled": is_fitted},
        cluster={"nodes": 3},
        load={"duration_s": 1},
        workloads=[{"type": "register", "rate": 40, "objects": 1}],
        faults=[{"fault": "kill", "nodes": [2], "duration_s": 0.3, "after": trigger} for trigger in triggers],
    )
    assert exposure(verdict_of(campaign, subject)) == validity


@needs_namespaces
@pytest.mark.skipif(not disk_images().ok, reason=disk_images().seen)
@pytest.mark.parametrize(("writes", "validity"), [(True, "valid"), (False, "unknown")])
def test_real_nodes_may_have_idle_disks(tmp_path, writes, validity):
    assert exposure(run(tmp_path, "power loss", writes=writes, backend="local")) == validity
