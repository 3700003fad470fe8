"""The fault `twins` in the simulator: on the reference mesh, on classes, and with a user's workload."""

import shutil
from pathlib import Path

import pytest

import knhk
from harness.explain.render import failing_anomalies
from harness.plan.campaign import Expect
from harness.run.execution import execute, meets
from harness.support.errors import BadInput
from tests.further_cases import nightly

GOSSIP_LOG = Path(__file__).parents[3] / "docs" / "examples" / "gossip-log"
TWINS = {"fault": "twins", "nodes": [0], "side": [1], "start_s": 0.4, "duration_s": 0.8}
BESIDE = [
    {"fault": "cut", "groups": [[0], [1, 2, 3]]},
    {"fault": "link", "latency_ms": 40},
    {"fault": "skew", "nodes": [0], "offset_ms": -60_000},
    *({"fault": kind, "nodes": [0]} for kind in ("pause", "disconnect")),
    *({"fault": kind, "nodes": [1]} for kind in ("kill", "disk", "stranger")),
]


@pytest.fixture(autouse=True)
def in_a_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def run(*faults, reads=0.3, subject=None, **fields):
    fields = {"load": {"duration_s": 2}, "workloads": [{"type": "gset", "rate": 30, "reads": reads}], **fields}
    return knhk.run(knhk.campaign("some", faults=list(faults), **fields), subject=subject, backend="sim")


def test_one_twin_is_proven_by_all_correct_nodes_and_the_run_repeats():
    result = knhk.run("twins", backend="sim")
    evidence = result.evidence
    [twinned] = [node for node in evidence.header.nodes if node.byzantine]
    assert result.verdict.validity == "valid"
    proofs = {(event.node, event.data["agent"]) for event in evidence.told("proven")}
    assert proofs >= {(node, twinned.agent) for node in evidence.correct}
    assert {(op.writes, op.outcome) for op in evidence.operations if op.node == twinned.index} == {(True, "info")}
    assert execute(result.plan).trace_hash == result.trace_hash


def test_two_twins_break_quorums_and_correct_nodes_report_the_conflict():
    result = knhk.run("two-twins", backend="sim")
    assert result.as_expected
    assert set(failing_anomalies(result.verdict)) == {"quorum/stale-quorum-read", "quorum/conflicting-certificates"}
    assert {event.node for event in result.evidence.told("conflict")} >= result.evidence.correct
    assert not meets(Expect("invalid", ("stale-quorum-read",)), result.verdict)
    assert not meets(Expect("invalid", ("lost-write",), tuple(result.plan.expect.allowed)), result.verdict)


def test_gossip_log_is_invalid_once_it_claims_tolerance():
    subject = Path(shutil.copytree(GOSSIP_LOG, "log")) / "subject.toml"
    Path("log/gossip_log.py").rename("log/twinned_log.py")  # other tests import the original
    subject.write_text(subject.read_text().replace("gossip_log:", "twinned_log:"))
    with pytest.raises(knhk.Unsupported, match="tolerates"):
        knhk.run("twins", subject=subject, backend="sim")
    spared = run({**TWINS, "required": False}, subject=subject, fit={"enabled": True})
    assert spared.plan.core == (0, 1, 2, 3) and not spared.plan.faults
    subject.write_text(subject.read_text() + 'tolerates = ["byzantine"]')
    result = knhk.run("twins", subject=subject, backend="sim")
    assert result.verdict.validity == "invalid"
    smallest = knhk.shrink(result).plan
    assert [fault.id for fault in smallest.faults] == ["twins-0"] and len(smallest.operations) <= 4


@pytest.mark.parametrize(("nodes", "validity"), [([0], "valid"), ([0, 3], "invalid")])
def test_four_validators_agree_with_one_twin_and_fork_with_two(nodes, validity):
    shutil.copy(Path(__file__).with_name("validators.py"), f"{validity}_vote.py")
    Path("subject.toml").write_text(f'name = "validators"\npython = "{validity}_vote:Validator"')
    result = run(
        {"fault": "twins", "nodes": nodes},
        subject="subject.toml",
        workloads=[{"type": f"{validity}_vote:DECISION", "clients": 1, "rate": 40}],
        assumes={"byzantine_and_wiped_max": 2},
    )
    assert result.plan.adapter == "plain" and result.verdict.validity == validity
    assert all(name.endswith("/fork") for name in failing_anomalies(result.verdict))


@pytest.mark.parametrize("start_s", [0.9, *nightly(0.2)])
@pytest.mark.parametrize("other", BESIDE, ids=lambda other: other["fault"])
def test_another_fault_may_overlap_the_start_or_the_end(other, start_s):
    result = run(TWINS, {**other, "start_s": start_s, "duration_s": 0.5, "required": False}, cluster={"roster": True})
    assert result.as_expected, result.verdict


@pytest.mark.parametrize("fault", ["twins", "kill"])
def test_a_run_waits_for_recovery_from_a_fault_that_lasts_until_the_heal(fault):
    late = {"fault": fault, "nodes": [0], "start_s": 0.8, "required": False}
    assert run(late, cluster={"roster": True}, load={"duration_s": 2, "quiet_s": 1.7}).as_expected


def test_twins_repeat_in_a_mesh_that_discovers_its_peers():
    assert run({**TWINS, "duration_s": 0.6, "every_s": 0.8, "times": 2}, cluster={"seeds": [2]}).as_expected


def test_twins_without_writes_or_without_a_listener_prove_nothing():
    for result, reason in (
        (run(TWINS, reads=1.0), "an instance got no write"),
        (run(TWINS, {"fault": "kill", "nodes": [1]}), "only 0 of 1 nodes"),
    ):
        assert result.verdict.validity == "unknown" and reason in str(result.verdict)


@pytest.mark.parametrize(
    ("faults", "message"),
    [
        ([{**TWINS, "side": [0]}], r"faults\[0\].side"),
        ([{**TWINS, "side": [4]}], r"faults\[0\].side"),
        ([{**TWINS, "side": [1, 1]}], "each once"),
        ([{**TWINS, "side": [1, 2, 3]}], "each side needs"),
        ([{"fault": "twins", "pick": 1, "side": [1]}], "needs `nodes`"),
        ([{"fault": "twins", "pick": 3}], "must leave two"),
        ([{"fault": "twins", "pick": 2}], "byzantine_and_wiped_max"),
        ([TWINS, TWINS], "may overlap"),
        ([TWINS, {"fault": "kill", "nodes": [0], "start_s": 1}], "may overlap"),
        ([TWINS, {"fault": "byzantine", "nodes": [0], "strategy": "silent"}], "unmodified"),
    ],
)
def test_impossible_twins_are_refused(faults, message):
    with pytest.raises(BadInput, match=message):
        run(*faults)
