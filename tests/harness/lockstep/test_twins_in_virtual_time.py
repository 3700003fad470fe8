"""Twins of servers and of Maelstrom programs in the simulator."""

import json
import sys
from pathlib import Path

import pytest

import knhk
from harness.backends.simulator.lockstep.kernel.isolation import why_not_isolated
from harness.backends.simulator.lockstep.servers.twin_disk import copy_directory, twin_path
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from tests.harness.backends.test_real_churn import proofs
from tests.harness.lockstep.odd_subject import needs_virtual_time
from tests.harness.lockstep.test_server_runs import tiny_subject

pytestmark = [needs_virtual_time, pytest.mark.skipif(bool(why_not_isolated()), reason=f"{why_not_isolated()}")]
TWINS = {"fault": "twins", "nodes": [0], "start_s": 0.2, "duration_s": 1.2, "scene_s": 0.2, "every_s": 1.4, "times": 2}


def run_twins(directory, subject, type):
    workloads = [{"type": type, "objects": 1, "clients": 8, "rate": 15}]
    campaign = knhk.campaign("some", cluster={"nodes": 4}, load={"duration_s": 3}, workloads=workloads, faults=[TWINS])
    run = knhk.run(campaign, seed=1, backend="sim", subject=subject, store=directory / "store")
    assert run.verdict.validity == "valid", run.verdict
    assert proofs(run)["twins"]["bit"] == 1
    assert execute(run.plan, subject=read_subject(subject)).trace_hash == run.trace_hash
    return run


@pytest.mark.nightly
def test_a_server_has_twins_twice_and_the_run_repeats(tmp_path):
    run = run_twins(tmp_path, tiny_subject(tmp_path, "correct"), "gset")
    answers = {op.complete.error for op in run.evidence.operations if op.node == 0}
    assert "a node with a twin answered ok" in answers


def test_a_maelstrom_program_has_twins_twice_and_the_run_repeats(tmp_path):
    command = ["env", "REPEATS=1", sys.executable, "-S", str(Path(__file__).with_name("gossiping_counter.py"))]
    subject = tmp_path / "subject.toml"
    subject.write_text(
        f'name = "c"\nmaelstrom = {json.dumps(command)}\ntypes = ["g-counter"]\ntolerates = ["byzantine"]'
    )
    run_twins(tmp_path, subject, "gcounter")


def test_the_copy_of_a_disk_names_its_own_path_in_text_and_links(tmp_path):
    data = tmp_path / "node1" / "data"
    copy = twin_path(data)
    (data / "etc").mkdir(parents=True)
    copy.mkdir(parents=True)
    (data / "etc" / "settings").write_text(f"log = {data}/log\npeer = {tmp_path}/node10/data")
    (data / "table").write_text(f"\0{data}")
    (data / "link").symlink_to(data / "table")
    copy_directory(data, copy)
    assert (copy / "etc" / "settings").read_text() == f"log = {copy}/log\npeer = {tmp_path}/node10/data"
    assert (copy / "table").read_text() == f"\0{data}"
    assert (copy / "link").readlink() == copy / "table"
