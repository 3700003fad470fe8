"""An ambush finds the deep bugs of a Raft, leaves the correct one valid, and its failures replay and shrink."""

import msgspec
import pytest

from checkers.history import Complete, FaultEvent
from harness.backends.simulator.kind import CLASSES
from harness.explain.render import failing_anomalies
from harness.explain.schedule import size
from harness.fit.fit import RunTarget
from harness.plan.plan import Plan, encode_plan
from harness.run.execution import execute
from harness.run.records.header import header_for
from harness.run.records.recorder import Recorder
from harness.run.runner import Runner
from harness.search.seeds.result_builder import seed_result
from harness.shrink.frozen import frozen, is_reactive
from harness.shrink.smallest import find_smallest
from tests.further_cases import nightly
from tests.harness.ambush.rafts import ambush_plan, raft, scripted

RIVALS = {"writes": 1, "restarts": 0.4, "old_messages": 0.3}
SCRIPTS = {
    "commit-of-earlier-term": [{"writes": 1, "late_writes": 15}, {"fall": "at-once"}, {"writes": 1}, {"fall": "later"}],
    "vote-not-persisted": [{**RIVALS, "then": "rivals"}, RIVALS, {"writes": 1}],
    "read-trusts-earlier-round": [{"writes": 1, "fall": "later", "paused": True}, {"writes": 1}] * 2,
}
TRIES = 12


def is_invalid(plan, subject):
    return execute(plan, subject=subject, repeat=False).verdict.validity == "invalid"


def answers(run):
    return [(event.t, event.outcome, event.value) for event in run.history.events if isinstance(event, Complete)]


@pytest.mark.parametrize("binary", [False, True], ids=["json", "binary"])
@pytest.mark.parametrize("bug", ["read-trusts-earlier-round", *nightly("commit-of-earlier-term", "vote-not-persisted")])
def test_a_script_shows_its_bug_and_leaves_the_correct_raft_valid(bug, binary, tmp_path):
    faulty, correct = raft(tmp_path, bug=bug, binary=binary), raft(tmp_path, binary=binary)
    failing = next((plan for plan in scripted(faulty, SCRIPTS[bug], TRIES) if is_invalid(plan, faulty)), None)
    assert failing is not None
    assert execute(failing, subject=correct).verdict.validity == "valid"


@pytest.mark.parametrize("seed", [1, *nightly(0, *range(2, 8))])
def test_a_stored_plan_replays_and_its_frozen_plan_has_the_same_answers(seed, tmp_path):
    subject = raft(tmp_path)
    plan = ambush_plan(subject, seed)
    run = execute(plan, subject=subject, repeat=False)
    assert run.verdict.validity == "valid"
    stored = msgspec.json.decode(encode_plan(plan), type=Plan)
    assert execute(stored, subject=subject, repeat=False).trace_hash == run.trace_hash

    fixed = frozen(plan, run.history)
    assert len(fixed.faults) > 3 and not is_reactive(fixed)
    assert answers(execute(fixed, subject=subject, repeat=False)) == answers(run)


def test_a_failure_shrinks_to_a_few_ordinary_steps(tmp_path):
    subject = raft(tmp_path, bug="read-trusts-earlier-round")
    seeds = (12, *range(40))  # 12 is known to find the bug; the others run only if it no longer does
    runs = (execute(ambush_plan(subject, seed), subject=subject, repeat=False) for seed in seeds)
    run = next(run for run in runs if run.verdict.validity == "invalid")
    smallest = find_smallest(run.plan, failing_anomalies(run.verdict), where=RunTarget(subject=subject), budget_s=120)
    assert not is_reactive(smallest.outcome.plan)
    assert size(smallest.outcome.plan) <= 12


def test_a_sweep_names_the_kinds_of_faults_that_the_ambush_has_used(tmp_path):
    subject = raft(tmp_path)
    (plan,) = scripted(subject, [{"writes": 1, "paused": True}, {"writes": 1}], 1)
    assert seed_result(execute(plan, subject=subject), None, []).kinds == ["ambush", "partition", "pause"]


def test_a_leader_that_falls_at_once_reaches_no_peer(tmp_path):
    subject = raft(tmp_path)
    (plan,) = scripted(subject, [{"writes": 1}, {"fall": "at-once"}, {"writes": 1}], 1)
    backend = CLASSES.make(plan, subject, None)
    record = backend.record_messages()
    recorder = Recorder(header_for(plan, backend, (), {}, subject))
    Runner(plan, backend, recorder).run()
    _, second, _ = (event for event in recorder.history.events if isinstance(event, FaultEvent) and event.entry)
    first_appends = [message for message in record.messages if 0 <= second.t - message.sent < 10_000]
    assert [(message.label[:9], message.fate) for message in first_appends] == [('["append"', "dropped")] * 2
