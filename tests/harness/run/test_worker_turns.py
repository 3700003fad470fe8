"""With `workers = true`, each worker must do new work alone after the heal."""

import pytest

from checkers.service import workers
from harness.outcome import evidence
from harness.subjects.claims import claims_of
from harness.subjects.worker_advice import advice_on_workers
from harness.support.errors import BadInput
from tests.further_cases import nightly
from tests.harness.namespaces.servers_here import needs_namespaces
from tests.harness.run.brokers import OWN_TYPE, RESET, anomalies, case

WORKERS = "nodes = 3\nworkers = true\n"


def workers_tested(run) -> int:
    assert run.verdict.validity == "valid", anomalies(run)
    return sum(found.figures.get(workers.TESTED, 0) for found in run.verdict.results)


def means_of(run) -> set[str]:
    return {means for turn in run.evidence.told(workers.ALONE) for means in turn.data["away"]}


@pytest.mark.parametrize("type", ["gset", "job-queue", *nightly("gcounter", "queue", OWN_TYPE)])
def test_a_deaf_worker_is_named_and_correct_workers_pass(tmp_path, type) -> None:
    settings = {"type": type, "role": WORKERS, "fault": RESET, "redeliver_s": 1}
    correct = case(tmp_path, **settings)
    run, claims = correct.run(), claims_of(correct.where.subject)
    assert workers_tested(run) == 3 and means_of(run) == {"pause"}
    assert "workers" in evidence.tested_claims(claims, run, evidence.facts_of_run(run, []))
    run = case(tmp_path, deaf=True, **settings).run()
    assert {name: anomaly.data["nodes"] for name, anomaly in anomalies(run).items()} == {"recovery/stuck-worker": [1]}
    assert "workers" in evidence.broken_claims(claims, run, evidence.facts_of_run(run, []))


def test_the_key_is_suggested_and_never_assumed(tmp_path) -> None:
    unclaimed = case(tmp_path, fault=RESET, redeliver_s=1, deaf=True)
    assert workers_tested(unclaimed.run()) == 0
    [advice] = advice_on_workers(unclaimed.where.subject.roles, "subject.toml")
    assert "[roles.worker]" in advice
    assert not advice_on_workers(case(tmp_path, role=WORKERS).where.subject.roles, "subject.toml")


def test_a_slow_worker_is_not_suspected_while_it_does_the_jobs_of_earlier_turns(tmp_path) -> None:
    run = case(tmp_path, role=WORKERS, job_s=0.5).run()
    assert workers_tested(run) == 3 and means_of(run) == {"pause"}


@needs_namespaces
def test_real_workers_take_their_turns(tmp_path) -> None:
    assert workers_tested(case(tmp_path, role=WORKERS, deadline_s=10, backend="local").run()) == 3


def test_a_standby_gets_the_lock_that_a_paused_worker_would_keep(tmp_path) -> None:
    run = case(tmp_path, role=WORKERS, lock=True).run()
    assert workers_tested(run) >= 2 and means_of(run) == {"pause", "kill"}


def test_a_takeover_may_outlast_the_deadline_but_not_by_minutes(tmp_path) -> None:
    settings = {"role": 'nodes = 2\nworkers = true\nfaults = ["pause"]', "lock": True}
    assert workers_tested(case(tmp_path, lease_s=45, **settings).run()) == 2
    late = anomalies(case(tmp_path, lease_s=300, **settings).run())["recovery/late-worker"]
    assert workers_tested(case(tmp_path, lease_s=300, deadline_s=late.data["deadline_s"], **settings).run()) == 2


@pytest.mark.parametrize(("means", "tested"), [("partition", 3), ("kill", 1)])
def test_only_faults_of_the_role_keep_workers_away(tmp_path, means, tested) -> None:
    run = case(tmp_path, role=f'{WORKERS}faults = ["{means}"]').run()
    assert workers_tested(run) == tested and means_of(run) == {means}
    assert len(list(run.evidence.told(workers.NEVER_ALONE))) == 3 - tested


def test_a_role_whose_workers_cannot_be_alone_is_refused(tmp_path) -> None:
    with pytest.raises(BadInput, match=r"roles\.worker\.workers"):
        case(tmp_path, role=f'{WORKERS}faults = ["link"]')
