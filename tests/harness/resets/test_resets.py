"""A retry that doubles a write is found, between nodes and in a client.  A retry with the same id passes."""

from pathlib import Path

import pytest

from checkers.evidence.evidence import Evidence
from faults.kinds.lost_reply import LostReply
from faults.kinds.reset import Reset
from faults.planned import At
from harness.backends.namespaces.lost_replies import why_no_lost_replies
from harness.backends.simulator.lockstep.kernel.isolation import why_not_isolated
from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled_file
from harness.plan.campaign import read_campaign
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from tests.further_cases import nightly
from tests.harness.backends.test_simulator import plan_with
from tests.harness.lockstep.odd_subject import needs_virtual_time
from tests.harness.namespaces.servers_here import needs_namespaces, run

RESET = '{ fault = "reset", at = "reply", start_s = 0.2, duration_s = 0.5 }'
LOST_REPLY = '{ fault = "lost-reply", nodes = [0], start_s = 0.2, duration_s = 0.5 }'
both_faults = pytest.mark.parametrize("fault", [RESET, LOST_REPLY], ids=["reset", "lost-reply"])
both_retries = pytest.mark.parametrize(("retry", "expected"), [("new-id", {"duplicate"}), ("same-id", set())])


def subject_of(directory, adapter, retry, *, roles=False):
    path = Path(__file__).with_name(f"{adapter}_adapter.py")
    text = f'name = "store"\ntypes = ["gset"]\ndurable = false\noptions.retry = "{retry}"\n'
    if roles:  # the store keeps its data in memory
        for role, more in (("store", ""), ("shop", "nodes = 2")):
            text += f'[roles.{role}]\nadapter = "{path}"\nfaults = ["partition", "link", "pause"]\n{more}\n'
    else:
        text += f'adapter = "{path}"\n'
    (directory / "subject.toml").write_text(text)
    return read_subject(directory / "subject.toml")


def run_with(directory, adapter, retry, fault, backend="sim", seconds=1):
    subject = subject_of(directory, adapter, retry)
    return run(subject, fault, nodes=2, seconds=seconds, deadline_s=2, backend=backend, repeat=False)


def anomalies(outcome):
    doubts = [result.notes for result in outcome.verdict.results if result.validity == "unknown"]
    assert outcome.verdict.validity != "unknown", doubts
    return {anomaly.name for result in outcome.verdict.results for anomaly in result.anomalies}


@both_faults
@both_retries
def test_a_program_that_retries(tmp_path, fault, retry, expected):
    assert anomalies(run_with(tmp_path, "program", retry, fault)) == expected


@needs_virtual_time
@pytest.mark.skipif(bool(why_not_isolated()), reason=f"{why_not_isolated()}")
@pytest.mark.parametrize("fault", [RESET, *nightly(LOST_REPLY)], ids=["reset", "lost-reply"])
@both_retries
def test_a_client_of_a_simulated_server_that_retries(tmp_path, fault, retry, expected):
    assert anomalies(run_with(tmp_path, "server", retry, fault)) == expected


@needs_namespaces
@both_faults
@both_retries
def test_a_client_of_a_real_server_that_retries(tmp_path, fault, retry, expected):
    if fault == LOST_REPLY and (reason := why_no_lost_replies()):
        pytest.skip(reason)
    # A busy machine can take half a second to put a packet filter in place.
    longer = fault.replace("duration_s = 0.5", "duration_s = 2")
    assert anomalies(run_with(tmp_path, "server", retry, longer, "local", seconds=2.5)) == expected


@both_faults
def test_a_lost_reply_leaves_its_operation_unknown(tmp_path, fault):
    outcome = run_with(tmp_path, "program", "never", fault)
    assert not anomalies(outcome)
    writes = [operation for operation in Evidence(outcome.history).operations if operation.action == "add"]
    assert {write.outcome for write in writes} == {"ok", "info"}


@both_faults
def test_a_client_that_calls_a_lost_reply_a_refusal_is_found(tmp_path, fault):
    assert anomalies(run_with(tmp_path, "program", "refuses", fault))


def test_a_lost_request_is_applied_only_by_its_retry(tmp_path):
    only_requests = '{ fault = "reset", links = [[1, 0]], start_s = 0.2, duration_s = 0.5 }'
    assert not anomalies(run_with(tmp_path, "program", "new-id", only_requests))


def test_a_required_reset_that_meets_no_reply_is_unknown(tmp_path):
    no_replies = '{ fault = "reset", at = "reply", links = [[1, 0]] }'
    assert run_with(tmp_path, "program", "new-id", no_replies).verdict.validity == "unknown"


@pytest.mark.parametrize("fault", [Reset(links=((0, 1), (1, 0))), LostReply(nodes=(0,))])
def test_a_mesh_without_connections_notices_nothing(fault):
    plan = plan_with((fault, At(100_000_000), 500_000_000), duration_s=1)
    outcome = execute(plan)
    assert not any(result.anomalies for result in outcome.verdict.results)


@both_retries
def test_the_swarm_draws_both_kinds(tmp_path, retry, expected):
    subject = subject_of(tmp_path, "program", retry, roles=True)
    swarm = read_campaign(bundled_file("swarm-gossip"))
    plans = [plan_for(swarm, seed, RunTarget("sim", subject), source="swarm") for seed in range(16)]
    for kind, other in ((Reset, LostReply), (LostReply, Reset)):
        found = set()
        for plan in plans:
            kinds = {type(planned.fault) for planned in plan.faults}
            if kind in kinds and other not in kinds and not found:
                found |= anomalies(execute(plan, subject=subject, repeat=False))
        assert found == expected
