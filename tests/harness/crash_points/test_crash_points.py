"""Crash points find a file that is replaced in the wrong way, in an asyncio program and in a server."""

import json
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

import knhk
from checkers.history import FaultEvent
from faults.planned import PlannedFault, Trigger
from harness.backends.simulator.file_sites import site_name
from harness.backends.simulator.lockstep.kernel.isolation import why_not_isolated
from harness.cli.parser import main
from harness.explain.render import failing_anomalies
from harness.explain.schedule import schedule_lines
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import campaign_obstacles, plan_obstacles
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.limits import MILLISECOND
from harness.run.execution import execute
from harness.run.faults.nemesis import PLANNED_FAULT_KEY
from harness.run.reactive.crash_points.crasher import NO_HIT
from harness.shrink.smallest import find_smallest
from harness.subjects.subject import read_subject
from tests.further_cases import nightly
from tests.harness.aio.programs_here import a_program, starting_with
from tests.harness.lockstep.odd_subject import needs_virtual_time

HERE = Path(__file__).parent
SWARM = read_campaign(bundled()["swarm-crashes"])
SEEDS = 6
"""A torn write keeps the new name and loses the content only in some of the crashes."""
needs_namespaces = pytest.mark.skipif(bool(why_not_isolated()), reason=f"{why_not_isolated()}")
ON_SERVERS = [needs_virtual_time, needs_namespaces]
HOSTS = ["asyncio", pytest.param("server", marks=ON_SERVERS)]
AFTER_TRUNCATING = "kill node 0 after it has truncated snapshot"
AFTER_RENAMING = "kill node 0 with a torn write after it has renamed a file to snapshot"


def checkpoints(directory, host, way, adds_a_snapshot=12):
    store = (HERE / "checkpoints.py").read_text()
    (directory / "checkpoints.py").write_text(store.replace("SNAPSHOT = 12", f"SNAPSHOT = {adds_a_snapshot}"))
    source = "from checkpoints import Store\nasync def start(node):\n    return Store(node.options['way'])\n"
    if host == "server":
        source = (HERE / "checkpoints_adapter.py").read_text()
    return read_subject(a_program(directory, source, toml=f'takes = ["integers"]\noptions.way = "{way}"'))


def plan_of(subject, disk, seed=0, seconds=3, rate=40):
    campaign = knhk.campaign(
        "x",
        cluster={"nodes": 1, "deadline_s": 2},
        load={"duration_s": seconds},
        workloads=[{"type": "gset", "objects": 1, "clients": 2, "rate": rate, "reads": 0.1}],
        faults=[{"fault": "crash-points", "round_s": 0.15, "disk": disk}],
    )
    return plan_for(campaign, seed, RunTarget(subject=subject), source="x")


def crashes_of(run):
    events = (event for event in run.history.events if isinstance(event, FaultEvent))
    texts = [event.evidence[PLANNED_FAULT_KEY] for event in events if PLANNED_FAULT_KEY in event.evidence]
    return [msgspec.json.decode(text, type=PlannedFault) for text in texts]


def anomalies_of(run):
    return {anomaly.name for result in run.verdict.results for anomaly in result.anomalies}


@pytest.mark.parametrize(
    ("host", "way", "disk", "moment"),
    [
        ("asyncio", "in-place", "keep", AFTER_TRUNCATING),
        ("asyncio", "rename-first", "torn", AFTER_RENAMING),
        pytest.param("server", "in-place", "keep", AFTER_TRUNCATING, marks=ON_SERVERS),
        pytest.param("server", "rename-first", "torn", AFTER_RENAMING, marks=[*ON_SERVERS, pytest.mark.nightly]),
    ],
)
def test_a_wrong_replacement_loses_writes_and_the_run_repeats(tmp_path, host, way, disk, moment):
    # Each start of a server takes long, so it gets a shorter load with more snapshots.
    adds_a_snapshot, seconds = (4, 1.5) if host == "server" else (12, 3)
    subject = checkpoints(tmp_path, host, way, adds_a_snapshot)
    for seed in range(SEEDS):
        plan = plan_of(subject, disk, seed, seconds)
        run = execute(plan, subject=subject, repeat=False)
        if run.verdict.validity != "valid":
            break
    assert "lost-write" in anomalies_of(run)
    assert moment in [crash.what for crash in crashes_of(run)]
    assert execute(plan, subject=subject, repeat=False).trace_hash == run.trace_hash


def shrunk(directory, host, budget_s):
    """The bug needs two snapshots.  They come after two adds each, so that there is little to shrink."""
    subject = checkpoints(directory, host, "in-place", adds_a_snapshot=2)
    plans = (plan_of(subject, "keep", seed, seconds=1, rate=20) for seed in range(SEEDS))
    runs = (execute(plan, subject=subject, repeat=False) for plan in plans)
    run = next(run for run in runs if run.verdict.validity == "invalid")
    smallest = find_smallest(
        run.plan, failing_anomalies(run.verdict), where=RunTarget(subject=subject), budget_s=budget_s
    )
    assert plan_obstacles(smallest.outcome.plan, "sim", subject) == []
    return smallest


@pytest.mark.nightly
@needs_virtual_time
@needs_namespaces
def test_a_failure_shrinks_to_a_kill_with_a_trigger_that_can_be_replayed(tmp_path):
    plan = shrunk(tmp_path, "server", budget_s=5).outcome.plan
    assert any("after it has truncated snapshot" in line for line in schedule_lines(plan))


def test_the_search_ends_at_round_times_although_its_passes_undo_each_other(tmp_path):
    smallest = shrunk(tmp_path, "asyncio", budget_s=600)
    plan = smallest.outcome.plan
    assert any("after it has truncated snapshot" in line for line in schedule_lines(plan))
    assert smallest.finished and len(plan.operations) == 4
    assert all(op.at_ns % MILLISECOND == 0 for op in plan.operations)


@pytest.mark.parametrize("host", HOSTS)
@pytest.mark.parametrize("disk", ["torn", *nightly("keep")])
def test_a_correct_replacement_is_valid_and_no_crash_is_at_the_pid_file(tmp_path, host, disk):
    subject = checkpoints(tmp_path, host, "correct")
    run = execute(plan_of(subject, disk), subject=subject, repeat=False)
    assert run.verdict.validity == "valid", run.verdict
    files = {crash.start.what for crash in crashes_of(run) if isinstance(crash.start, Trigger)}
    assert files & {"snapshot", "snapshot.N"}
    assert "server.pid" not in files


@pytest.mark.parametrize("host", HOSTS)
@pytest.mark.parametrize("before", [True, False])
def test_a_kill_before_a_call_prevents_it_and_one_after_it_prevents_the_next(tmp_path, host, before):
    subject = checkpoints(tmp_path, host, "in-place", adds_a_snapshot=4)
    plan = plan_of(subject, "keep", seconds=0.6)
    trigger = Trigger(after="truncate", node=0, count=1, what="snapshot", before=before)
    kill = {"id": "kill", "fault": {"fault": "kill", "nodes": [0]}, "start": msgspec.to_builtins(trigger)}
    kill = msgspec.convert({**kill, "duration_ns": 10**7}, PlannedFault)
    run = execute(replace(plan, faults=(kill,)), subject=subject, repeat=False)
    assert run.verdict.validity == ("valid" if before else "invalid")


def test_the_bundled_campaign_crashes_the_reference_mesh_after_its_writes():
    run = execute(plan_for(SWARM, 0, RunTarget(), source="x"), repeat=False)
    assert run.verdict.validity == "valid"
    assert sum("has written to its disk" in crash.what for crash in crashes_of(run)) >= 5


def test_a_sweep_skips_a_program_without_files(tmp_path, capsys):
    subject = a_program(tmp_path, starting_with("pass"), toml="nodes = 1\ndurable = false")
    options = ["--seeds", "0", "--jobs", "1", "--subject", str(subject), "--store", str(tmp_path / "store")]
    main(["sweep", "swarm-crashes", *options])
    assert "no crash points: the nodes have not" in capsys.readouterr().out


def test_a_sweep_skips_a_seed_whose_crashes_miss_the_only_site(tmp_path, capsys):
    source = starting_with("import tempfile; file = tempfile.NamedTemporaryFile(); file.write(b'a key'); file.close()")
    subject = a_program(tmp_path, source, toml="nodes = 1\ndurable = false")
    options = ["--seeds", "0-1", "--jobs", "1", "--subject", str(subject), "--store", str(tmp_path / "store")]
    assert main(["sweep", "swarm-crashes", *options]) == 0
    assert NO_HIT in capsys.readouterr().out


def test_real_nodes_have_no_crash_points():
    assert campaign_obstacles(SWARM, RunTarget(backend="local"), source="x") == [
        "the local backend has no crash point faults"
    ]


@pytest.mark.parametrize(
    ("allowed", "nodes", "disk"),
    [(["kill", "power-loss"], (0,), "torn"), (["kill"], (0,), "keep"), (["pause"], None, None)],
)
def test_only_the_roles_crash_that_allow_it(tmp_path, allowed, nodes, disk):
    roles = f"[roles.store]\nnodes = 1\nfaults = {json.dumps(allowed)}\n[roles.front]\nnodes = 2\nfaults = []"
    subject = read_subject(a_program(tmp_path, starting_with("pass"), toml=roles))
    campaign = knhk.campaign("x", workloads=[{"type": "gset"}], faults=[{"fault": "crash-points", "disk": "torn"}])
    plan = plan_for(campaign, 0, RunTarget(subject=subject), source="x")
    if nodes is None:
        assert '"kill"' in plan.unsuited
    else:
        assert (plan.faults[0].fault.nodes, plan.faults[0].fault.disk) == (nodes, disk)


@pytest.mark.parametrize(
    ("path", "name"),
    [
        ("/data/snapshots/snap.2.17", "snapshots/snap.N.N"),
        ("/data/wal/000000000000000a-00000000000004f2.wal", "wal/N-N.wal"),
        ("/data/deadbeef/accede", "deadbeef/accede"),
        ("/data", "."),
    ],
)
def test_a_site_has_no_numbers(path, name):
    assert site_name(path, "/data") == name
