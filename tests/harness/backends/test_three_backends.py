"""One plan, one seed, three backends: their verdicts agree, on the mesh as it is and on the mesh with a bug in it."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from harness.plan.campaign import parse_campaign
from harness.plan.compiler import compile_campaign
from harness.plan.plan import Plan, encode_plan
from harness.run.execution import execute, until_decided
from knhk_dev.mutants import planted
from tests.further_cases import nightly
from tests.harness.backends.docker_here import needs_docker

BUGS = Path(__file__).resolve().parents[2] / "planted_bugs"
CAMPAIGN = b"""
name = "agreement"
shows = "that three backends come to one verdict"
[cluster]
nodes = 4
[load]
duration_s = 8.0
[[workloads]]
type = "gset"
object = "g"
rate = 30
[[workloads]]
type = "orset"
object = "o"
rate = 20
removes = 0.3
[[faults]]
fault = "cut"
groups = [[0, 1], [2, 3]]
start_s = 1.0
duration_s = 2.0
[[faults]]
fault = "kill"
nodes = [2]
start_s = 3.2
duration_s = 0.5
[[faults]]
fault = "skew"
nodes = [1]
offset_ms = 600000.0
start_s = 0.1
[[checks]]
name = "availability"
options = { ok_min = 0.5 }
"""
BUGGY = ("slot_reused_after_restart", *nightly("reads_of_yesterday", "reads_from_a_cache", "wall_clock_decides"))
RUNS = 3
BUSY_RUNS_MAX = 10


@pytest.fixture(scope="module")
def plan() -> Plan:
    return compile_campaign(parse_campaign(CAMPAIGN, source="agreement"), 3, source="agreement")


@needs_docker
@pytest.mark.parametrize("backend", ["sim", "local", "docker"])
def test_the_mesh_as_it_is_is_valid(plan: Plan, backend: str) -> None:
    verdict = until_decided(lambda: execute(plan, backend=backend)).verdict
    assert verdict.validity == "valid", verdict


def verdicts_that_count(plan: Plan, bug: str, backend: str):
    """Yield the verdicts of RUNS runs.  A run that a busy machine made unknown says nothing about the bug."""
    subject = planted(bug, BUGS, backend)
    counted = busy = 0
    while counted < RUNS:
        verdict = execute(plan, backend=backend, subject=subject).verdict
        if verdict.validity == "unknown" and verdict.load:
            busy += 1
            assert busy < BUSY_RUNS_MAX, f"{backend}: the machine stays too busy: {verdict}"
        else:
            counted += 1
            yield verdict


@needs_docker
@pytest.mark.parametrize("bug", BUGGY)
def test_a_planted_bug_is_invalid_on_all_three(plan: Plan, bug: str, tmp_path: Path) -> None:
    (tmp_path / "plan.json").write_bytes(encode_plan(plan))
    launched = subprocess.run(
        [sys.executable, BUGS / "launch.py", bug, "harness", "replay", tmp_path / "plan.json", "--store", tmp_path],
        capture_output=True,
        text=True,
        timeout=120,
    )
    (verdict,) = tmp_path.glob("agreement/2*/verdict.json")
    assert json.loads(verdict.read_bytes())["validity"] == "invalid" and launched.returncode == 1, launched.stdout
    assert "node-crashed" not in launched.stdout, "a bug that only makes nodes crash has gone stale"
    for backend in ("local", "docker"):
        runs = verdicts_that_count(plan, bug, backend)
        found = next((verdict for verdict in runs if verdict.validity == "invalid"), None)
        assert found is not None, f"{backend}: {RUNS} runs did not show it"
        assert "crashes" not in {result.checker for result in found.results if result.anomalies}, (backend, found)
