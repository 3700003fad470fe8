"""The workload queue in whole runs: its drain, and the example with its planted bugs."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from checkers.evidence.evidence import Evidence
from harness.explain.render import failing_anomalies
from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import campaign_from, read_campaign
from harness.run.execution import execute
from harness.subjects.subject import Subject, read_subject
from tests.further_cases import nightly

EXAMPLE = Path(__file__).parents[3] / "docs/examples/queue"
CALM = {
    "name": "calm",
    "shows": "A queue is drained.",
    "cluster": {"nodes": 3},
    "load": {"duration_s": 2},
    "workloads": [{"type": "queue", "rate": 30, "objects": 2}],
}


def verdict(campaign, subject, seed=0):
    return execute(plan_for(campaign, seed, RunTarget("sim", subject), source="test"), subject=subject).verdict


def lone(variant, **keys):
    return Subject(name="lone", python=f"lone_queues:{variant}", file=Path(__file__), types=("queue",), **keys)


def swarm(name, seed, **keys):
    subject = replace(read_subject(EXAMPLE / f"{name}.toml"), **keys)
    return verdict(read_campaign(bundled()["swarm-consensus"]), subject, seed)


@pytest.mark.parametrize("variant", ["Node", "FollowersRefuse"])
def test_the_drain_gets_the_messages_of_each_node_that_serves(variant):
    found = verdict(campaign_from(CALM, source="test"), lone(variant))
    figures = next(result.figures for result in found.results if result.checker == "queue")
    assert found.validity == "valid" and not any("no checker" in note for note in found.notes), found
    assert figures["enqueued"] == figures["dequeued"] > 0


@pytest.mark.parametrize("subject", [lone("OneHolds"), lone("NeverRemoves", repeats=True)])
def test_an_unfinished_drain_is_unknown(subject):
    found = verdict(campaign_from(CALM, source="test"), subject)
    assert found.validity == "unknown"
    assert any("the drain did not finish" in note for result in found.results for note in result.notes)


@pytest.mark.parametrize(("variant", "anomaly"), [("NeverRemoves", "duplicated"), ("Invents", "unexpected")])
def test_the_drain_of_an_endless_queue_ends(variant, anomaly):
    assert failing_anomalies(verdict(campaign_from(CALM, source="test"), lone(variant))) == [f"queue/{anomaly}"]


def calm_run(variant, *, repeats):
    """Return the verdict, and the seconds from the heal to the end.  The deadline is 10 s."""
    subject = lone(variant, repeats=repeats)
    plan = plan_for(campaign_from(CALM, source="test"), 0, RunTarget("sim", subject), source="test")
    outcome = execute(plan, subject=subject)
    evidence = Evidence(outcome.history)
    return outcome.verdict, (evidence.end - evidence.healed) / 1e9


@pytest.mark.parametrize(
    ("variant", "repeats", "least_s", "most_s"),
    [("Node", True, 0, 1), ("FollowersRefuse", True, 0, 1), ("Delays", True, 2.5, 4.5), ("Node", False, 10, 11)],
)
def test_a_run_ends_when_each_message_is_out_if_repeats_are_allowed(variant, repeats, least_s, most_s):
    found, waited_s = calm_run(variant, repeats=repeats)
    assert found.validity == "valid"
    assert least_s <= waited_s < most_s


@pytest.mark.parametrize("variant", ["LosesOne", "Recovers"])
def test_the_early_drain_excuses_no_loss(variant):
    found, waited_s = calm_run(variant, repeats=True)
    assert failing_anomalies(found) == ["queue/lost"]
    assert waited_s >= 10


def test_every_second_queue_gets_no_dequeue_before_the_drain():
    where = RunTarget("sim", read_subject(EXAMPLE / "subject.toml"))
    plan = plan_for(read_campaign(bundled()["swarm-consensus"]), 0, where, source="test")
    assert len({op.object for op in plan.operations if op.action == "enqueue"}) == 2
    assert len({op.object for op in plan.operations if op.action == "dequeue"}) == 1


@pytest.mark.parametrize(
    ("name", "anomaly"), [("no-sync", "lost"), ("resends", "duplicated"), ("gives-up", "unexpected")]
)
def test_a_planted_bug_is_found(name, anomaly):
    assert any(f"queue/{anomaly}" in failing_anomalies(swarm(name, seed)) for seed in range(10))


@pytest.mark.parametrize("seed", [0, *nightly(1, 2)])
def test_the_correct_queue_passes_and_repeats_pass_if_claimed(seed):
    assert swarm("subject", seed).validity == swarm("resends", seed, repeats=True).validity == "valid"
