"""A user's checker says what it judges, and the search then treats it as it treats a bundled checker."""

import pytest
from msgspec.structs import replace

import knhk
from checkers.compose import traits_of
from checkers.traits import Property, Traits
from harness.explain.render import failing_anomalies
from harness.explain.schedule import size, targets
from harness.fit.fit import RunTarget, plan_for
from harness.plan.campaign import campaign_from
from harness.run.execution import execute
from harness.run.records.store import RunDirectory, read_verdict
from harness.search.recheck import judge
from harness.search.seeds.neighbours import needs_retry_alone
from harness.shrink.smallest import find_smallest
from harness.shrink.target import Target
from harness.subjects.subject import read_subject
from tests.harness.shrink.test_certain_links import SENDS_ONCE

CHECKERS = """
import knhk

def plain(evidence):
    reads = [op for op in evidence.ops("read", outcome="ok") if op.final]
    for add in evidence.ops("add", outcome="ok"):
        for read in reads:
            if add.value not in read.result:
                yield knhk.Anomaly("gone", "an add is gone", [add.number, read.number], {"cause": f"at {read.node}"})

@knhk.judges("safety", under_any_fault=True)
def strict(evidence):
    yield from plain(evidence)

@knhk.judges("performance", needs_whole_run=True)
def slow(evidence):
    yield from plain(evidence)

@knhk.judges("safety", has_causes=True)
def caused(evidence):
    yield from plain(evidence)
"""


@pytest.fixture(scope="module")
def where(tmp_path_factory):
    folder = tmp_path_factory.mktemp("traits")
    (folder / "traits_node.py").write_text(SENDS_ONCE)
    (folder / "traits_checkers.py").write_text(CHECKERS)
    (folder / "s.toml").write_text('name = "once"\npython = "traits_node:Node"\ntypes = ["gset"]')
    return RunTarget("sim", read_subject(folder / "s.toml"))


def anomaly_of(checker):
    return f"traits_checkers:{checker}/gone"


def run_with(where, *checkers, directory=None):
    """Run two nodes that lose some adds, and judge them with only these checkers."""
    tables = {
        "cluster": {"nodes": 2, "deadline_s": 0.05},
        "load": {"duration_s": 0.3},
        "workloads": [{"type": "gset", "rate": 100, "objects": 1}],
        "faults": [{"fault": "link", "loss": 0.2}],
        "checks": [{"name": f"traits_checkers:{checker}"} for checker in checkers],
    }
    plan = plan_for(campaign_from({"name": "x", "shows": "x", **tables}, source="x"), 1, where, source="x")
    plan = replace(plan, checks=tuple(check for check in plan.checks if ":" in check.name))
    return execute(plan, subject=where.subject, directory=directory)


def test_only_a_checker_that_allows_it_gets_a_link_that_loses_all(where):
    losses = {}
    for checker in ("plain", "strict"):
        smallest = find_smallest(run_with(where, checker).plan, [anomaly_of(checker)], where=where).outcome.plan
        losses[checker] = smallest.faults[0].fault.loss
    assert losses == {"plain": 0.2, "strict": 1.0} and size(smallest) == 2


def test_an_anomaly_that_needs_the_whole_run_comes_last(where):
    verdict = run_with(where, "slow", "plain").verdict
    assert failing_anomalies(verdict) == [anomaly_of("slow"), anomaly_of("plain")]
    assert targets(failing_anomalies(verdict), verdict) == [anomaly_of("plain"), anomaly_of("slow")]


def test_only_an_anomaly_that_depends_on_time_is_tried_again_alone(where):
    assert needs_retry_alone(run_with(where, "slow"))
    assert not needs_retry_alone(run_with(where, "plain"))
    assert not needs_retry_alone(run_with(where, "slow", "plain"))


def test_a_smaller_plan_must_keep_the_cause_if_the_checker_has_causes(where):
    verdict = run_with(where, "plain", "caused").verdict
    assert Target.of(anomaly_of("plain"), verdict).cause is None
    assert Target.of(anomaly_of("caused"), verdict).cause.error == verdict.results[1].anomalies[0].data["cause"]


def test_a_stored_run_knows_the_traits_without_an_import(where, tmp_path):
    run = run_with(where, "slow", directory=RunDirectory(tmp_path / "run")).path
    declared = Traits(Property.PERFORMANCE, needs_whole_run=True)
    assert traits_of("traits_checkers:slow", read_verdict(run)) == declared
    _, judged_again = judge(run / "history.jsonl")
    assert traits_of("traits_checkers:slow", judged_again) == declared


@pytest.mark.parametrize("property", ["speed", print], ids=["unknown", "without parentheses"])
def test_a_wrong_property_is_refused(property):
    with pytest.raises(ValueError, match="safety, liveness, performance"):
        knhk.judges(property)
