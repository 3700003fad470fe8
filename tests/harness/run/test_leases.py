"""Locks with leases under paused holders, in the simulator."""

import json
from pathlib import Path

import pytest

import knhk
from harness.cli.parser import main
from harness.fit.fit import RunTarget, plan_for
from harness.outcome.testable import claims_to_test
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.run.execution import execute
from harness.search.loops.loop import Loop
from harness.search.scheduling.opening import opening_has_ended
from harness.shrink.shrink import Shrinker
from harness.subjects.subject import read_subject
from tests.harness.aio.programs_here import a_program
from tests.harness.run.test_recovery import result_of

PAUSE = {"fault": "pause-holder", "start_s": 0.3, "duration_s": 1.5}


def run(directory, options, faults=(PAUSE,)):
    source = Path(__file__).with_name("lease_server.py").read_text()
    subject = read_subject(a_program(directory, source, type="lease", toml=f"options = {{ {options} }}"))
    workload = {"type": "lease", "objects": 1, "nodes": [1, 2], "rate": 30, "route": "stay"}
    tables = {"cluster": {"nodes": 3, "deadline_s": 1}, "load": {"duration_s": 3}, "faults": list(faults)}
    plan = plan_for(knhk.campaign("x", workloads=[workload], **tables), 1, RunTarget(subject=subject), source="x")
    return execute(plan, subject=subject, repeat=False), subject


@pytest.mark.parametrize("store", ["current", "greatest"])
def test_a_fenced_store_is_valid_although_the_holder_loses_its_lock(tmp_path, store):
    outcome, _ = run(tmp_path, f'store = "{store}"')
    assert outcome.verdict.validity == "valid", outcome.verdict
    assert result_of(outcome, "leases").figures["late_writes"] == 2


@pytest.mark.parametrize(
    ("options", "anomalies"),
    [
        ('store = "unfenced"', {"stale-holder"}),
        ('store = "unfenced", no_tokens = true', {"stale-holder"}),
        ('store = "same-token"', {"stale-holder", "stale-token"}),
    ],
)
def test_planted_bugs_are_found(tmp_path, options, anomalies):
    assert {found.name for found in result_of(run(tmp_path, options)[0], "leases").anomalies} == anomalies


@pytest.mark.parametrize("kind", ["kill", "pause"])
def test_another_fault_may_hit_the_paused_holder(tmp_path, kind):
    other = {"fault": kind, "nodes": [1, 2], "start_s": 0.8, "duration_s": 0.3, "required": False}
    outcome, _ = run(tmp_path, 'store = "current"', faults=[{**PAUSE, "required": False}, other])
    assert outcome.verdict.validity == "valid", outcome.verdict


def test_without_a_pause_the_verdict_says_that_fencing_was_not_tested(tmp_path):
    found = result_of(run(tmp_path, 'store = "unfenced"', faults=())[0], "leases")
    assert found.validity == "valid" and "fencing was not tested" in found.notes[0]


def test_a_pause_that_finds_no_holder_makes_the_run_unknown(tmp_path):
    outcome, _ = run(tmp_path, 'store = "current"', faults=[{**PAUSE, "start_s": 2.9999}])
    assert "no client acquired a lock" in result_of(outcome, "exposure").notes[0]
    assert outcome.verdict.validity == "unknown"


def test_a_stale_holder_shrinks_to_two_turns_and_the_pause(tmp_path):
    outcome, subject = run(tmp_path, 'store = "unfenced"')
    shrinker = Shrinker(outcome.plan, "leases/stale-holder", where=RunTarget(subject=subject))
    assert any(left <= 5 for left in shrinker.steps())
    assert len(shrinker.plan.faults) == 1


def test_a_lease_that_stands_in_for_a_register_changes_hands_often(tmp_path):
    source = Path(__file__).with_name("lease_server.py").read_text()
    where = RunTarget(subject=read_subject(a_program(tmp_path, source, type="lease")))
    plan = plan_for(read_campaign(bundled()["swarm-consensus"]), 0, where, source="x")
    assert sum(op.action == "release" and op.client == "w0c0" for op in plan.operations) >= 15


@pytest.mark.parametrize(
    ("store", "lease_s", "code", "state"),
    [("current", 1, 0, "held"), ("unfenced", 1, 1, "broken"), ("unfenced", 30, 2, "not tested")],
)
@pytest.mark.usefixtures("without_shrinking")
def test_a_sweep_holds_fencing_only_after_a_late_write(tmp_path, capsys, monkeypatch, store, lease_s, code, state):
    """The sweep ends with its opening, however long that takes."""
    may_begin = Loop._eligible_campaigns

    def only_in_the_opening(loop, left_s):
        return [] if opening_has_ended(loop._work.campaigns) else may_begin(loop, left_s)

    monkeypatch.setattr(Loop, "_eligible_campaigns", only_in_the_opening)
    source = Path(__file__).with_name("lease_server.py").read_text().replace("7000, 1.0", f"7000, {lease_s}")
    keys = f'durable = false\nmajority = false\noptions = {{ store = "{store}" }}'
    file = a_program(tmp_path, source, type="lease", toml=keys)
    options = ["--for", "10m", "--until-caught", "--jobs", "1", "--json", "--store", str(tmp_path / "store")]
    exit_code = main(["sweep", "--subject", str(file), *options])
    rows = {row["name"]: row["state"] for row in json.loads(capsys.readouterr().out)["claims"]}
    assert (exit_code, rows["fencing"]) == (code, state)


@pytest.mark.parametrize(("nodes", "is_testable"), [(1, False), (3, True)])
def test_fencing_needs_clients_on_several_nodes(tmp_path, nodes, is_testable):
    source = Path(__file__).with_name("lease_server.py").read_text()
    where = RunTarget(subject=read_subject(a_program(tmp_path, source, type="lease", toml=f"nodes = {nodes}")))
    fencing = claims_to_test(where, {"lease": read_campaign(bundled()["lease"])}, {})["fencing"]
    assert fencing.obstacle.startswith("only one node takes load") is not is_testable
