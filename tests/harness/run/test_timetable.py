"""The load and the later faults wait for a slow restart.  The simulator stands in for real nodes, with exact times."""

from functools import partial

import pytest

from checkers.service.requests import LOAD_WAITED, load_as_run
from harness.backends.simulator.backend import SimulatorBackend
from harness.plan.bundled import bundled
from harness.plan.campaign import parse_campaign, read_campaign
from harness.plan.compiler import compile_campaign
from harness.plan.limits import SECOND
from harness.run.execution import execute
from harness.run.timetable import checkpoints

CAMPAIGN = """
name = "x"
shows = "restarts"
cluster = {{ nodes = 3 }}
load = {{ duration_s = 9 }}
workloads = [{{ type = "gset", rate = 5 }}]
faults = [
    {{ fault = "kill", nodes = [0], start_s = 1, duration_s = 1 }},
    {{ fault = "pause", nodes = [1], start_s = {pause_s}, duration_s = 0.1 }},
    {{ fault = "partition", links = [[1, 2]], start_s = 0.5, duration_s = 6 }},
]
"""


@pytest.fixture
def run(monkeypatch):
    def with_times(*, restart_s, pause_s):
        plan = compile_campaign(parse_campaign(CAMPAIGN.format(pause_s=pause_s).encode(), source="x"), 0, source="x")
        lift = SimulatorBackend.lift

        def slow_lift(backend, planned, done):
            delay_ns = int(restart_s * SECOND) if planned.id.startswith("kill") else 0
            backend.call_at(backend.now() + delay_ns, partial(lift, backend, planned, done))

        monkeypatch.setattr(SimulatorBackend, "lift", slow_lift)
        monkeypatch.setattr("harness.run.runner.has_virtual_time", lambda name: False)
        return execute(plan).evidence

    return with_times


@pytest.mark.parametrize(
    ("restart_s", "pause_s", "wait_s"),
    [(0.5, 5, 0), (4, 5, 3), (4, 2.5, 4), (4, 2, 4)],
    ids=["in time", "long gap", "short gap", "no gap"],
)
def test_the_next_fault_meets_running_nodes_and_overlaps_stay(run, restart_s, pause_s, wait_s):
    evidence = run(restart_s=restart_s, pause_s=pause_s)
    kinds = {entry.id: entry.fault for entry in evidence.header.faults}
    times = {(kinds[event.fault], event.stage): event.t / SECOND for _, event in evidence.faults}
    assert sum(event.data["for_ns"] for event in evidence.told(LOAD_WAITED)) == wait_s * SECOND
    assert times["kill", "lifted"] == 2 + restart_s
    assert times["pause", "injected"] == pause_s + wait_s
    assert times["cut", "lifted"] == pytest.approx(6.5 + wait_s)


def test_each_planned_request_is_sent_and_checkers_know_when_it_was_due(run):
    evidence = run(restart_s=4, pause_s=5)
    load = load_as_run(evidence)
    due = {planned.id: planned.at_ns for planned in load.operations}
    sent = [op for op in evidence.operations if op.invoke.op in due]
    assert {op.invoke.op: op.invoke.intended for op in sent} == due
    assert load.load_ns == 12 * SECOND
    assert any(2 * SECOND < op.start_ns < 3 * SECOND for op in sent), "requests still meet the node while it starts"
    assert not any(3 * SECOND < op.start_ns < 6 * SECOND for op in sent)


def test_the_load_waits_for_the_start_of_a_twin_and_for_the_restart_of_its_original():
    plan = compile_campaign(read_campaign(bundled()["opening-twins"]), 0, source="x")
    assert [(point.stage, point.at_ns) for point in checkpoints(plan)] == [
        ("started", SECOND + 1),
        ("ended", 3.5 * SECOND),
    ]
