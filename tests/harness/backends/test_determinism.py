"""Equal plans give equal runs: twice in one process, in another process, and under another hash seed."""

import os
import subprocess
import sys
from pathlib import Path

import msgspec
import pytest

from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.compiler import compile_campaign
from harness.plan.plan import encode_plan
from harness.run.execution import execute
from tests.further_cases import nightly

ROOT = Path(__file__).parents[3]
PRINT_HASH = """
import sys
from pathlib import Path
from harness.plan.campaign import read_campaign
from harness.plan.compiler import compile_campaign
from harness.run.execution import execute
path = Path(sys.argv[1])
plan = compile_campaign(read_campaign(path), int(sys.argv[2]), source=path.name)
print(execute(plan).trace_hash)
"""

FAULTY = """
name = "faulty"
shows = "x"
[cluster]
nodes = 4
[load]
duration_s = 5
[[workloads]]
type = "gset"
rate = 30
[[workloads]]
type = "orset"
removes = 0.3
[[workloads]]
type = "pncounter"
removes = 0.3
[[faults]]
fault = "link"
loss = 0.3
duplicate = 0.1
reorder = 0.2
latency_ms = 5.0
jitter_ms = 3.0
start_s = 0.5
[[faults]]
fault = "kill"
disk = "lose-unsynced"
nodes = [1]
after = { after = "persist", node = 1, count = 20 }
duration_s = 1.0
[[faults]]
fault = "kill"
disk = "torn"
nodes = [2]
after = { after = "persist", node = 2, count = 30 }
duration_s = 1.0
[[faults]]
fault = "kill"
disk = "wipe"
nodes = [3]
start_s = 3.0
duration_s = 1.0
[[faults]]
fault = "pause"
pick = 1
start_s = 1.5
duration_s = 1.0
required = false
"""
REGIONS = """
name = "regions"
shows = "x"
[cluster]
nodes = 6
strategy = "hybrid"
regions = ["eu", "eu", "us", "us", "ap", "ap"]
[load]
duration_s = 3
[[workloads]]
type = "gset"
"""


@pytest.fixture(params=[FAULTY, *nightly(REGIONS)], ids=["faulty", "regions"])
def small(request, tmp_path):
    """The file of a short campaign."""
    path = tmp_path / "small.toml"
    path.write_text(request.param)
    return path


def plan_of(campaign: str | Path, seed: int):
    path = bundled()[campaign] if isinstance(campaign, str) else campaign
    return compile_campaign(read_campaign(path), seed, source=path.name)


def in_another_process(path: Path, seed: int, hash_seed: str) -> str:
    done = subprocess.run(
        [sys.executable, "-c", PRINT_HASH, str(path), str(seed)],
        env={**os.environ, "PYTHONHASHSEED": hash_seed, "PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
        check=True,
        timeout=120,
    )
    return done.stdout.strip()


def test_one_plan_gives_one_trace_under_every_hash_seed(small):
    first = execute(plan_of(small, 11))
    again = execute(plan_of(small, 11))
    assert first.trace_hash == again.trace_hash
    assert msgspec.json.encode(first.history) == msgspec.json.encode(again.history)
    assert in_another_process(small, 11, "1") == first.trace_hash


def test_another_seed_gives_another_trace(small):
    assert execute(plan_of(small, 1)).trace_hash != execute(plan_of(small, 2)).trace_hash


def test_compiling_is_a_function_of_campaign_and_seed():
    assert encode_plan(plan_of("everything", 5)) == encode_plan(plan_of("everything", 5))
    assert encode_plan(plan_of("everything", 5)) != encode_plan(plan_of("everything", 6))


def test_deleting_from_a_plan_leaves_the_rest_as_it_was():
    """What shrinking rests on: the operations before the deleted fault's time see exactly the same run."""
    plan = plan_of("halves", 3)
    second = plan.faults[1]
    shorter = msgspec.structs.replace(plan, faults=plan.faults[:1])

    def before(outcome):
        return [
            event
            for event in outcome.history.events
            if event.t < second.start.at_ns and type(event).__name__ != "FaultEvent"
        ]

    whole, less = before(execute(plan)), before(execute(shorter))
    assert len(whole) > 100
    assert whole == less
