"""The simulator sees memory that grows without writes, wherever a class keeps it, and no other memory."""

import sys
from pathlib import Path

import pytest

from harness.fit.fit import plan_for
from harness.plan.campaign import parse_campaign
from harness.run.execution import execute
from harness.run.target import where_to
from harness.templates import my_mesh

CAMPAIGN = """
name = "calm"
shows = "Nothing."
cluster.nodes = 2
load = {{ duration_s = 60, quiet_s = {quiet_s}, digest_interval_ms = 10_000 }}
workloads = [{{ type = "gset", rate = 2 }}]
checks = [{check}]
"""
KEEPER = """
KEPT = []

class Keeper(Node):
    common = []

    def __init__(self, config, records):
        super().__init__(config, records)
        self.kept, self.table, self.buffer = [], dict(), bytearray()

    def receive(self, now, peer, frame):
        {}
        return super().receive(now, peer, frame)
"""


@pytest.fixture
def run(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "path", list(sys.path))

    def run(line, *, quiet_s=55, check='{ name = "leaks" }'):
        (tmp_path / "keeper.py").write_text(Path(my_mesh.__file__).read_text() + KEEPER.format(line))
        (tmp_path / "subject.toml").write_text('name = "keeper"\npython = "keeper:Keeper"\ntypes = ["gset"]')
        where = where_to("sim", tmp_path / "subject.toml")
        campaign = parse_campaign(CAMPAIGN.format(quiet_s=quiet_s, check=check).encode(), source="calm")
        return execute(plan_for(campaign, 0, where, source="calm"), backend="sim", subject=where.subject)

    yield run
    sys.modules.pop("keeper", None)


def judged(outcome, checker="leaks"):
    return next(result for result in outcome.verdict.results if result.checker == checker)


@pytest.mark.smoke
@pytest.mark.parametrize(
    ("line", "place"),
    [
        ("self.kept.append(None)", "kept"),
        ("self.table[str(now)] = 1", "table"),
        ("self.buffer += frame", "buffer"),
        ("KEPT.append(frame)", "variables of modules"),
        ("self.common.append(frame)", "variables of modules"),
    ],
)
def test_a_leak_is_found_with_its_place_and_the_same_rate_each_time(run, line, place):
    first, again = judged(run(line)), judged(run(line))
    assert first.validity == again.validity == "invalid"
    assert f"most in {place}" in str(first.anomalies[0])
    assert first.figures == again.figures


@pytest.mark.parametrize(
    "line",
    [
        "pass",
        "self.kept = [*self.kept[-200:], frame]",
        "self.buffer = bytes(100_000 * (now.monotonic > 45e9))",
        *(f"self.kept = [*self.kept, frame] if len(self.kept) < {most} else []" for most in (5, 6, 25, 90)),
    ],
)
def test_bounded_memory_is_no_leak(run, line):
    assert run(line).verdict.validity == "valid"


def test_without_a_calm_the_verdict_is_unknown(run):
    result = judged(run("pass", quiet_s=0))
    assert result.validity == "unknown" and "quiet_s" in result.notes[0]


@pytest.mark.parametrize(("line", "validity"), [("pass", "valid"), ("self.buffer += bytes(2000)", "invalid")])
def test_growth_under_load_has_a_budget(run, line, validity):
    outcome = run(line, quiet_s=0, check='{ name = "footprint", options = { heap_per_commit = 2000 } }')
    assert judged(outcome, "footprint").validity == validity


def test_memory_is_measured_only_on_request_and_does_not_change_the_run(run):
    plain = run("pass", check="")
    assert all(getattr(event, "name", "") != "heap" for event in plain.history.events)
    assert plain.trace_hash == run("pass").trace_hash
