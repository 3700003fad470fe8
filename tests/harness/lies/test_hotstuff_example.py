"""The store of the tutorial, when it is idle and when its leaders are forced to change."""

from pathlib import Path

import pytest

from harness.fit.fit import RunTarget
from harness.run.reactive.ambush.proposals import ProposalTracker
from harness.subjects.subject import read_subject
from tests.harness.lies.subjects import plan_of, run

HOTSTUFF = Path(__file__).parents[3] / "docs" / "examples" / "hotstuff" / "subject.toml"
CALM = """
name = "calm"
shows = "Without requests, the chain stops growing."
cluster = { nodes = 4 }
load = { duration_s = 120, quiet_s = 118, digest_interval_ms = 2000 }
workloads = [{ type = "register", rate = 5 }]
checks = [{ name = "leaks" }]
"""


@pytest.mark.nightly
def test_an_idle_store_stops_growing_and_serves_again():
    where = RunTarget(subject=read_subject(HOTSTUFF))
    verdict = run(plan_of(CALM, where), where).verdict
    assert verdict.validity == "valid"
    assert {"leaks", "recovery"} <= {result.checker for result in verdict.results}


@pytest.mark.nightly
def test_rounds_that_are_broken_off_in_a_row_show_a_commit_across_a_gap():
    faulty = RunTarget(subject=read_subject(HOTSTUFF.with_name("bug-commit-across-gap.toml")))
    plans = (plan_of("swarm-coups", faulty, seed) for seed in range(30, 50))
    failed = next(plan for plan in plans if run(plan, faulty).verdict.validity == "invalid")
    assert run(failed, RunTarget(subject=read_subject(HOTSTUFF))).verdict.validity == "valid"


def test_the_time_outs_after_a_scene_are_not_taken_for_proposals(monkeypatch):
    guesses, steps = [], ProposalTracker.phases

    def noted_steps(rounds):
        guesses.append(steps(rounds))
        return guesses[-1]

    monkeypatch.setattr(ProposalTracker, "phases", noted_steps)
    where = RunTarget(subject=read_subject(HOTSTUFF))
    run(plan_of("swarm-coups", where), where)
    assert len(guesses) > 3 and all(guess == ["proposal", "vote"] for guess in guesses)
