"""The programs of docs/examples/maelstrom in virtual time.  `make examples ARGS=maelstrom` measures all of them."""

import importlib
import json
import re
import shutil
import subprocess
import sys

import pytest

import knhk
from harness.explain.render import failing_anomalies
from harness.support.places import ROOT
from tests.harness.lockstep.kernel.supervised import needs_virtual_time

EXAMPLE = ROOT / "docs/examples/maelstrom"
AS_USER = ["unshare", "--map-user=1000", "--map-group=1000"]
PARTITION = """
name = "partition"
shows = "A message from within a partition reaches all nodes."
cluster = { nodes = 2, deadline_s = 2 }
network = { latency_ms = 200 }
load = { duration_s = 2 }
workloads = [{ type = "gset", rate = 8 }]
faults = [{ fault = "partition", shape = "isolate-one", start_s = 0.1, duration_s = 1.5 }]
"""

needs_go = pytest.mark.skipif(not shutil.which("go"), reason="Go is not installed")


@pytest.fixture
def measure(monkeypatch):
    monkeypatch.syspath_prepend(EXAMPLE)
    yield importlib.import_module("measure")
    del sys.modules["measure"], sys.modules["build"]  # a well-known package is named `build`, too


@pytest.fixture
def campaign(tmp_path):
    (tmp_path / "partition.toml").write_text(PARTITION)
    return tmp_path / "partition.toml"


def program_named(measure, name):
    return next(program for program in measure.PROGRAMS if program.name == name)


def test_the_readme_has_a_row_for_each_bug(measure):
    rows = (EXAMPLE / "README.md").read_text().splitlines()
    for program in measure.PROGRAMS:
        (row,) = [row for row in rows if row.startswith(f"| [{program.workload}]({program.language}/")]
        assert f"`{program.bug}`" in row


@needs_virtual_time
@pytest.mark.parametrize("language", ["python", pytest.param("go", marks=[needs_go, pytest.mark.nightly])])
def test_a_broadcast_passes_and_repeats_and_its_bug_is_found(measure, campaign, tmp_path, language):
    if language == "go":
        measure.build_go(tmp_path)
    program = program_named(measure, f"{language}-broadcast")
    correct = measure.write_subject(program, tmp_path, planted=False)
    wrong = measure.write_subject(program, tmp_path, planted=True)
    first, second, failed = (knhk.run(campaign, subject=file, store=tmp_path) for file in (correct, correct, wrong))
    assert first.verdict.validity == "valid"
    assert first.trace_hash == second.trace_hash != failed.trace_hash
    assert "durability/lost-write" in failing_anomalies(failed.verdict)


@needs_virtual_time
def test_a_user_without_root_gets_the_same_run(measure, campaign, tmp_path):
    if not shutil.which("unshare") or subprocess.run([*AS_USER, "true"], capture_output=True).returncode:
        pytest.skip("needs root, or user namespaces")
    subject = measure.write_subject(program_named(measure, "python-broadcast"), tmp_path, planted=False)
    command = [sys.executable, "-m", "harness", "run", campaign, "--subject", subject, "--store", tmp_path, "--json"]
    as_user = json.loads(subprocess.run([*AS_USER, *command], capture_output=True, check=True).stdout)
    assert as_user["validity"] == "valid"
    assert as_user["trace_hash"] == knhk.run(campaign, subject=subject, store=tmp_path).trace_hash


@needs_virtual_time
def test_a_plain_sweep_finds_a_bug_and_shrinks_it(measure, tmp_path):
    finding = measure.find_bug(program_named(measure, "python-unique-ids"), tmp_path)
    assert finding.holds, finding.text
    assert "steps: 2, unique_ids/duplicate-id" in finding.text
    printed = (tmp_path / "python-unique-ids-bug.log").read_text()
    assert re.search(r"meanwhile +node \d: generate", printed)  # the second request does not wait for the first
