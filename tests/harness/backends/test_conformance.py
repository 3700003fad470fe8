"""One suite for all backends: the same plan, and what every one of them must make of it.

Real nodes cost seconds, so the plans are short and one run serves several tests.
"""

import shutil
from functools import cache
from pathlib import Path

import msgspec
import pytest

from checkers.history import FaultEvent, Invoke, NodeEvent, Phase
from checkers.service.requests import LOAD_WAITED, LoadWait, delayed_by
from faults.kinds.cut import Cut
from faults.kinds.kill import Kill
from faults.kinds.pause import Pause
from faults.kinds.skew import Skew
from faults.planned import At
from harness.backends.local.hosts import missing_here
from harness.explain.render import verdict_lines
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.campaign import parse_campaign
from harness.plan.compiler import compile_campaign
from harness.run.execution import Result, execute
from harness.run.records.store import RunDirectory
from harness.subjects.subject import REFERENCE, Subject
from tests.faults.relays import needs_toxiproxy

CAMPAIGN = b"""
name = "conformance"
shows = "that a backend does what a plan says"

[cluster]
nodes = 4
transports = ["quic", "tcp"]

[load]
duration_s = 12.0
digest_interval_ms = 250

[[workloads]]
type = "gset"
object = "g"
rate = 15

[[workloads]]
type = "orset"
object = "o"
rate = 10
removes = 0.3

[[workloads]]
type = "pncounter"
object = "n"
rate = 10
removes = 0.3

[[faults]]
fault = "cut"
groups = [[0, 1], [2, 3]]
start_s = 0.5
duration_s = 1.7

[[faults]]
fault = "cut"
links = [[0, 1]]
start_s = 3.0
duration_s = 1.5

[[faults]]
fault = "link"
latency_ms = 60.0
jitter_ms = 10.0
links = [[1, 2], [2, 1]]
start_s = 3.0           # until the heal, so that a late end of the pause cannot hide it

[[faults]]
fault = "pause"
nodes = [2]
start_s = 3.5
duration_s = 1.0

# Most reads come before the kills. A node may die with a commit unreported, and later reads cannot be judged then.
[[faults]]
fault = "kill"
nodes = [0]
start_s = 9.0
duration_s = 0.7

[[faults]]
fault = "kill"
disk = "wipe"
nodes = [3]
start_s = 9.2
duration_s = 0.7

[[faults]]
fault = "skew"
nodes = [1]
mode = "strobe"
offset_ms = 90000.0
period_ms = 150.0
start_s = 4.0
duration_s = 6.0

[[faults]]
fault = "skew"
nodes = [2]
offset_ms = -3600000.0
start_s = 1.0

[[faults]]
fault = "link"
loss = 0.3
start_s = 10.0
required = false

[[checks]]
name = "availability"
options = { ok_min = 0.5 }
"""
WHERE = [
    pytest.param(("sim", "quic"), id="sim", marks=pytest.mark.smoke),
    pytest.param(("local", "quic"), id="local-quic", marks=pytest.mark.real_nodes),
    pytest.param(("local", "tcp"), id="local-tcp", marks=pytest.mark.real_nodes),
]


def plan_for(transport: str, seed: int = 5):
    return compile_campaign(parse_campaign(CAMPAIGN, source="conformance"), seed, source="x", transport=transport)


@cache
def outcome_of(backend: str, transport: str, store: str) -> Result:
    directory = RunDirectory.in_store(Path(store), "conformance", 5)
    return execute(plan_for(transport), backend=backend, directory=directory)


@pytest.fixture(scope="module")
def store(tmp_path_factory: pytest.TempPathFactory):
    made = tmp_path_factory.mktemp("conformance")
    yield str(made)
    shutil.rmtree(made)


@pytest.fixture(params=WHERE)
def outcome(request: pytest.FixtureRequest, store: str) -> Result:
    backend, transport = request.param
    if backend == "local" and missing_here(plan_for(transport)):
        pytest.skip(missing_here(plan_for(transport))[0])
    return outcome_of(backend, transport, store)


def test_the_same_checkers_find_it_valid(outcome: Result) -> None:
    assert outcome.verdict.validity == "valid", "\n".join(verdict_lines(outcome.verdict))
    assert {one.checker for one in outcome.verdict.results} >= {
        "convergence", "visibility", "set_full", "counter", "durability", "exposure", "crashes", "availability",
    }  # fmt: skip


def test_every_fault_is_told_confirmed_seen_to_bite_and_lifted(outcome: Result) -> None:
    plan, told = outcome.plan, {}
    for event in outcome.history.events:
        if isinstance(event, FaultEvent):
            told.setdefault(event.fault, []).append(event)
    for planned in plan.faults:
        stages = [event.stage for event in told[planned.id]]
        if not planned.required and "skipped" in stages:
            assert outcome.plan.cluster.transport == "tcp" and stages == ["skipped"]
            continue
        assert stages[0] == "injected" and stages[-1] == "lifted", (planned, stages)
        if outcome.history.header.backend != "sim":
            assert stages == ["injected", "observed", "lifted"]
        bites = int(told[planned.id][-1].evidence["bites"])
        assert bites > 0, (planned, told[planned.id])


def due_ns(outcome: Result, at_ns: int) -> int:
    """Convert a time of the plan to the time of the run, which may have waited for restarts."""
    waits = [LoadWait(event.data["at_ns"], event.data["for_ns"]) for event in outcome.evidence.told(LOAD_WAITED)]
    return delayed_by(waits, at_ns)


def test_faults_are_lifted_after_their_time_and_before_the_heal(outcome: Result) -> None:
    events = outcome.history.events
    heal = next(event.t for event in events if isinstance(event, Phase) and event.phase == "heal")
    for planned in outcome.plan.faults:
        mine = [event for event in events if isinstance(event, FaultEvent) and event.fault == planned.id]
        if mine[0].stage == "skipped":
            continue
        assert isinstance(planned.start, At)
        start_ns = due_ns(outcome, planned.start.at_ns)
        assert start_ns <= mine[0].t < start_ns + 500_000_000
        assert mine[-1].t <= heal
        if planned.duration_ns is not None:
            assert mine[0].t + planned.duration_ns <= mine[-1].begun <= mine[-1].t


def test_operations_are_those_of_the_plan_at_their_intended_starts(outcome: Result) -> None:
    planned = {one.id: one for one in outcome.plan.operations}
    invoked = [event for event in outcome.history.events if isinstance(event, Invoke) and event.op in planned]
    assert len(invoked) > 0.7 * len(planned)
    for event in invoked:
        operation = planned[event.op]
        assert (event.node, event.object, event.action, event.intended) == (
            operation.node, operation.object, operation.action, due_ns(outcome, operation.at_ns),
        )  # fmt: skip
        assert event.t >= event.intended


def test_phases_come_in_their_order_and_the_run_ends(outcome: Result) -> None:
    phases = [event.phase for event in outcome.history.events if isinstance(event, Phase)]
    assert phases == ["load", "heal", "quiesce", "final", "done"]


def test_nodes_tell_of_their_commits_and_nobody_crashes(outcome: Result) -> None:
    names = [(event.node, event.name) for event in outcome.history.events if isinstance(event, NodeEvent)]
    assert {node for node, name in names if name == "committed"} == {0, 1, 2, 3}
    assert {node for node, name in names if name == "started"} == {0, 1, 2, 3}
    assert "crashed" not in {name for _, name in names}


def test_drift_is_measured_where_time_is_real(outcome: Result) -> None:
    if outcome.history.header.backend == "sim":
        assert outcome.drift is None and outcome.trace_hash
    else:
        assert outcome.trace_hash is None
        assert outcome.drift is not None and 0 < outcome.drift.p50_ns <= outcome.drift.p99_ns <= outcome.drift.max_ns


def test_the_header_says_what_the_deadline_rests_on(outcome: Result) -> None:
    header = outcome.history.header
    assert header.plan["deadline"]["total_ns"] == outcome.plan.deadline.total_ns
    if header.backend == "sim":
        assert header.deadline == outcome.plan.deadline
    else:
        assert header.deadline.total_ns > outcome.plan.deadline.total_ns


@pytest.mark.parametrize(
    ("fault", "transport", "needs"),
    [
        pytest.param(
            'fault = "link"\nloss = 0.1',
            "tcp",
            ["the local backend has no loss faults over tcp"],
            marks=needs_toxiproxy,
        ),
        ('fault = "kill"\nnodes = [0]\ndisk = "torn"', "quic", ["the local backend has no torn write faults"]),
        (
            'fault = "pause"\nnodes = [0]\nafter = { after = "persist", node = 0, count = 3 }',
            "quic",
            ["knhk_mesh does not offer failpoints, which triggered faults need"],
        ),
    ],
)
@pytest.mark.linux("for the backend local")
def test_what_real_nodes_cannot_do_is_said_before_anything_runs(fault: str, transport: str, needs: list[str]) -> None:
    text = (
        f'name = "x"\nshows = "y"\n[cluster]\ntransports = ["{transport}"]\n[[workloads]]\ntype = "gset"\n[[faults]]\n'
    )
    plan = compile_campaign(parse_campaign((text + fault).encode(), source="x"), 0, source="x")
    assert plan_obstacles(plan, "local") == needs
    assert plan_obstacles(plan, "sim") == []


@needs_toxiproxy
def test_a_subject_that_does_not_tell_of_its_peers_gets_faults_on_tcp_links_too() -> None:
    """tests/checkers/exposure/test_signers.py has the proof that such a fault then needs."""
    mute = msgspec.structs.replace(REFERENCE, offers=())
    text = 'name = "x"\nshows = "y"\n[cluster]\ntransports = ["{}"]\n[[workloads]]\ntype = "gset"\n[[faults]]\n{}'
    cut = 'fault = "cut"\nshape = "halves"'

    def lacks(transport: str, subject: Subject) -> list[str]:
        campaign = parse_campaign(text.format(transport, cut).encode(), source="x")
        return plan_obstacles(compile_campaign(campaign, 0, source="x"), "local", subject)

    assert lacks("tcp", mute) == lacks("tcp", REFERENCE) == lacks("quic", mute) == lacks("quic", REFERENCE) == []


def test_the_suite_uses_every_kind_of_fault_that_real_nodes_can_have() -> None:
    kinds = {type(one.fault) for one in plan_for("quic").faults}
    assert kinds >= {Cut, Kill, Pause, Skew}
