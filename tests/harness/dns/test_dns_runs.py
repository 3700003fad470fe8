"""A caller that keeps an address, or gives up after a failed look-up, is found.  Correct callers pass."""

from pathlib import Path

import pytest

import knhk
from checkers.deadline import AFTER_A_MOVE
from checkers.evidence.load import NO_PROCESSOR
from faults.kinds import TOLERANCES
from faults.kinds.dns import Dns
from harness.backends.dns.service import NO_LOOK_UPS
from harness.backends.simulator.lockstep.kernel.isolation import why_not_isolated
from harness.fit.checks import deadline
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import campaign_obstacles
from harness.plan.bundled import bundled_file
from harness.plan.campaign import read_campaign
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from tests.harness.lockstep.odd_subject import needs_virtual_time
from tests.harness.namespaces.servers_here import needs_namespaces, run
from tests.harness.resets.test_resets import anomalies

MOVE = '{ fault = "new-address", nodes = [0], start_s = 0.7, duration_s = 0.1, required = false }'
FAIL = '{ fault = "dns", nodes = [1], start_s = 0.1, duration_s = 0.5, required = false, answer = "no-such-name" }'
needs_isolation = pytest.mark.skipif(bool(why_not_isolated()), reason=f"{why_not_isolated()}")
everywhere = pytest.mark.parametrize(
    ("adapter", "backend"),
    [
        ("program", "sim"),
        pytest.param("server", "sim", marks=[needs_virtual_time, needs_isolation]),
        pytest.param("server", "local", marks=needs_namespaces),
    ],
)


@pytest.fixture
def no_caches(monkeypatch):
    """A red run would wait for them."""
    monkeypatch.setattr(deadline, "ADDRESS_CACHED_S", 0)
    monkeypatch.setattr(deadline, "FAILURE_CACHED_S", 0)


def subject_of(directory, variant, adapter="program", tolerates='"dns"'):
    path = Path(__file__).with_name(f"named_{adapter}.py")
    text = f'name = "store"\nadapter = "{path}"\ntypes = ["gset"]\ntolerates = [{tolerates}]\n'
    (directory / "subject.toml").write_text(f'{text}options.variant = "{variant}"\n')
    return read_subject(directory / "subject.toml")


def proofs(outcome):
    return {event.fault: event.evidence for _, event in outcome.evidence.faults if event.stage == "lifted"}


@everywhere
def test_a_caller_that_looks_up_again_passes(tmp_path, adapter, backend):
    outcome = run(subject_of(tmp_path, "correct", adapter), f"{FAIL}, {MOVE}", nodes=2, backend=backend)
    assert not anomalies(outcome)
    assert proofs(outcome)["dns-0"]["bites"] > 0
    assert proofs(outcome)["new-address-1"]["addresses"] == "10.77.0.1 to 10.77.0.254"


@everywhere
def test_lookups_over_tcp_meet_the_faults(tmp_path, adapter, backend):
    late = '{ fault = "dns", nodes = [1], start_s = 0.6, duration_s = 0.3, answer = "late", delay_ms = 20 }'
    subject = subject_of(tmp_path, "over-tcp", adapter)
    outcome = run(subject, f"{FAIL}, {late}", nodes=2, seconds=1, backend=backend)
    assert not anomalies(outcome)
    assert all(proof["bites"] for proof in proofs(outcome).values())
    assert {op.ok for op in outcome.evidence.operations if op.node == 1} == {True, False}


@pytest.mark.nightly
@everywhere
def test_the_resolver_also_answers_in_a_run_without_its_faults(tmp_path, adapter, backend):
    outcome = run(subject_of(tmp_path, "over-tcp", adapter), nodes=2, seconds=0.2, backend=backend, repeat=False)
    assert {op.ok for op in outcome.evidence.operations if op.node == 1} == {True}


def test_a_name_may_have_capitals_and_a_last_dot(tmp_path):
    outcome = run(subject_of(tmp_path, "other-spelling"), FAIL, nodes=2, backend="sim", repeat=False)
    assert not anomalies(outcome) and proofs(outcome)["dns-0"]["bites"] > 0


@everywhere
def test_a_caller_that_keeps_the_address_is_found(tmp_path, no_caches, adapter, backend):
    subject = subject_of(tmp_path, "keeps-address", adapter)
    # The load must first show that both nodes serve.  On a busy machine, few requests end in the first second.
    later = MOVE.replace("start_s = 0.7", "start_s = 2.5")
    outcome = run(subject, later, nodes=2, seconds=3.3, deadline_s=2, backend=backend, repeat=False)
    if outcome.verdict.validity == "unknown" and outcome.evidence.starved:
        pytest.skip(f"{NO_PROCESSOR}, so the run cannot tell a stuck node from a late one")
    assert "not-recovered" in anomalies(outcome)
    assert AFTER_A_MOVE in outcome.verdict.notes


@pytest.mark.parametrize(("answer", "is_found"), [("no-such-name", True), ("temporary-failure", False)])
def test_a_caller_can_tell_the_errors_apart(tmp_path, no_caches, answer, is_found):
    outcome = run(subject_of(tmp_path, "gives-up"), FAIL.replace("no-such-name", answer), deadline_s=2, backend="sim")
    assert bool(anomalies(outcome)) == is_found


def test_a_late_look_up_delays_only_the_node_that_asks(tmp_path):
    late = FAIL.replace('"no-such-name"', '"late", delay_ms = 300')
    operations = run(subject_of(tmp_path, "correct"), late, backend="sim").evidence.operations
    assert all(op.ok for op in operations)
    assert {op.node for op in operations if op.end_ns - op.start_ns >= 300e6} == {1}


def test_a_cache_of_half_a_minute_passes(tmp_path):
    outcome = run(subject_of(tmp_path, "caches"), MOVE, nodes=2, deadline_s=2, backend="sim")
    assert not anomalies(outcome)
    assert proofs(outcome)["new-address-0"]["bites"] == 1


@pytest.mark.parametrize("backend", ["sim", pytest.param("local", marks=needs_namespaces)])
def test_a_node_stays_if_one_peer_was_given_its_address(tmp_path, backend):
    outcome = run(subject_of(tmp_path, "mixed"), MOVE, backend=backend)
    assert not anomalies(outcome)
    assert "n0 keeps its address" in proofs(outcome)["new-address-0"]["skipped"]


def test_a_subject_without_look_ups_is_told_so(tmp_path):
    outcome = run(subject_of(tmp_path, "by-address"), f"{FAIL}, {MOVE}", backend="sim")
    assert not anomalies(outcome)
    assert [proof["skipped"] for proof in proofs(outcome).values()] == [NO_LOOK_UPS] * 2


def test_a_node_can_start_while_look_ups_fail(tmp_path):
    kill = '{ fault = "kill", nodes = [1], start_s = 0.2, duration_s = 0.1 }'
    assert not anomalies(run(subject_of(tmp_path, "correct"), f"{FAIL}, {kill}", backend="sim"))


@pytest.mark.parametrize(
    ("campaign", "variant", "is_found"),
    [
        ("opening-dns", "correct", False),
        ("opening-dns", "gives-up", True),
        ("opening-new-address", "keeps-address", True),
    ],
)
def test_the_opening(tmp_path, no_caches, campaign, variant, is_found):
    subject = subject_of(tmp_path, variant)
    plan = plan_for(read_campaign(bundled_file(campaign)), 0, RunTarget("sim", subject), source=campaign)
    assert bool(anomalies(execute(plan, subject=subject, repeat=False))) == is_found


def test_the_list_of_partial_faults_lets_the_lookups_of_one_name_fail(tmp_path):
    campaign, where = read_campaign(bundled_file("partial-faults")), RunTarget("sim", subject_of(tmp_path, "correct"))
    for seed in range(100):
        plan = plan_for(campaign, seed, where, source="partial-faults")
        lookups = [one.id for one in plan.faults if one.fault == Dns(nodes=(1,), of=(0,))]
        if lookups:
            break
    outcome = execute(plan, subject=where.subject, repeat=False)
    assert not anomalies(outcome) and proofs(outcome)[lookups[0]]["bites"] > 0


@pytest.mark.parametrize(("word", "name"), [(word, name) for word, claim in TOLERANCES.items() for name in claim.runs])
def test_the_short_run_of_a_claim_is_skipped_without_its_word(tmp_path, word, name):
    where = RunTarget("sim", subject_of(tmp_path, "correct", tolerates=""))
    obstacles = campaign_obstacles(read_campaign(bundled_file(name)), where, source=name)
    assert f'store does not have tolerates = ["{word}"] in its file' in obstacles


def test_a_script_needs_the_word(tmp_path):
    with knhk.Cluster(nodes=2, subject=subject_of(tmp_path, "correct").file, store=tmp_path) as cluster:
        cluster.fault("dns", nodes=[1])
        with pytest.raises(knhk.OperationFailed, match="Temporary failure"):
            cluster[1].invoke("add", 1, type="gset")
        cluster[0].invoke("add", 2, type="gset")
    with knhk.Cluster(nodes=2, subject=subject_of(tmp_path, "correct", tolerates="").file, store=tmp_path) as cluster:
        with pytest.raises(knhk.Unsupported, match="dns"):
            cluster.fault("dns", nodes=[1])
        cluster[1].invoke("add", 1, type="gset")
