"""A node may stop under a skew, unless its subject claims to cope with one.  It must then recover, with its data."""

import pytest
from msgspec.structs import replace

import knhk
from harness.backends.namespaces.faketime import libfaketime
from harness.cli.parser import main
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from tests.further_cases import nightly
from tests.harness.aio.programs_here import a_program
from tests.harness.namespaces.servers_here import needs_namespaces

PROGRAM = """
import asyncio, json, os, sys, time

def offset():
    return time.time() - time.monotonic()

class Sets:
    def __init__(self, node):
        self.file = node.data / "pairs"
        self.restarted = self.file.exists()
        self.pairs = json.loads(self.file.read_text()) if self.restarted else []
        self.offset = offset()
        self.watcher = asyncio.create_task(self.watch())

    async def watch(self):
        while not self.has_jumped():
            await asyncio.sleep(0.05)
        self.stop()

    def has_jumped(self):
        return abs(offset() - self.offset) > 1

    def stop(self):
        os._exit(9)

    def add(self, key, value):
        self.pairs.append([key, value])
        self.file.write_text(json.dumps(self.pairs))

    def read(self, key):
        return [value for name, value in self.pairs if name == key]

async def start(node):
    sets = Sets(node)
    {start}
    return sets
"""
SKEW = {"fault": "skew", "nodes": [0], "offset_ms": 3_600_000, "start_s": 0.5, "duration_s": 1}
FORGETS = "sets.pairs.clear()"


def run(directory, start="pass", *, toml="", faults=(SKEW,), seconds=3, backend="sim"):
    campaign = knhk.campaign(
        "x",
        cluster={"nodes": 1, "deadline_s": 4},
        load={"duration_s": seconds},
        workloads=[{"type": "gset", "rate": 20}],
        faults=list(faults),
    )
    subject = a_program(directory, PROGRAM.format(start=start), toml=toml)
    return knhk.run(campaign, seed=1, subject=subject, backend=backend, store=directory)


def anomalies(result):
    return {anomaly.name for found in result.verdict.results for anomaly in found.anomalies}


CORRECT = {
    "os._exit": {},
    "sys.exit": {"start": "sets.stop = sys.exit"},
    "a strobe": {"faults": [SKEW | {"mode": "strobe", "period_ms": 200}]},
    "refuses to start after a step": {
        "start": "assert time.gmtime().tm_hour == 0",  # a run starts at midnight, and the step is an hour
        "faults": [SKEW | {"mode": "step"}],
    },
    "sees the jump after a long pause": {
        "faults": [SKEW | {"duration_s": 0.8}, {"fault": "pause", "nodes": [0], "start_s": 1.2, "duration_s": 3}],
        "seconds": 9,
    },
    "is killed while it is down": {
        "faults": [SKEW, {"fault": "kill", "nodes": [0], "start_s": 0.7, "duration_s": 0.1}]
    },
    "is not durable": {"start": FORGETS, "toml": "durable = false"},
}


@pytest.mark.parametrize("options", CORRECT.values(), ids=CORRECT)
def test_a_node_may_stop_under_a_skew(tmp_path, options):
    result = run(tmp_path, **options)
    assert result.verdict.validity == "valid", result.verdict
    assert result.evidence.told("stopped")


WRONG = {
    "offers clock": ({"toml": 'offers = ["clock"]'}, "node-crashed"),
    "tolerates skew": ({"toml": 'tolerates = ["skew"]'}, "node-crashed"),
    "loses its data": ({"start": FORGETS}, "lost-write"),
    "never starts again": ({"start": "assert not sets.restarted"}, "node-crashed"),
    "hangs at its restart": ({"start": "await asyncio.sleep(1000 * sets.restarted)"}, "not-recovered"),
    "loses data and runs on": ({"start": "sets.stop = sets.pairs.clear"}, "lost-write"),
    "ends long after the skew": (
        {"start": "asyncio.get_running_loop().call_later(3, sets.stop)", "seconds": 6},
        "node-crashed",
    ),
}


@pytest.mark.parametrize(
    ("options", "anomaly"), [*list(WRONG.values())[:4], *nightly(*list(WRONG.values())[4:])], ids=WRONG
)
def test_a_skew_excuses_nothing_else(tmp_path, options, anomaly):
    assert anomaly in anomalies(run(tmp_path, **options))


def test_a_plan_without_the_field_allows_no_stop(tmp_path):
    older = replace(run(tmp_path).plan, may_stop_under_skew=False)
    assert "node-crashed" in anomalies(execute(older, subject=read_subject(tmp_path / "subject.toml")))


def test_a_run_with_a_stop_is_shown_and_reported(tmp_path):
    stored = str(run(tmp_path, FORGETS).path)
    assert main(["check", stored]) == 1
    assert main(["report", stored]) == 0
    assert main(["show", stored]) in (0, 1)


@needs_namespaces
@pytest.mark.skipif(not libfaketime().ok, reason=libfaketime().seen)
@pytest.mark.parametrize(("start", "expected"), [("pass", False), (FORGETS, True)])
def test_a_real_node_may_stop_under_a_skew(tmp_path, start, expected):
    result = run(tmp_path, start, backend="local")
    assert result.evidence.told("stopped") and not result.evidence.crashes
    assert ("lost-write" in anomalies(result)) == expected
