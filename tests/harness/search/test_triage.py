"""A failed run is only counted if it is shown to be a known failure, and shrinks leave new runs their time."""

import time
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from checkers.verdict import Anomaly, Verdict, result
from harness.fit.fit import SIMULATOR, plan_for
from harness.outcome.conclusion import conclude
from harness.outcome.ledger import ExpectedClaim
from harness.outcome.outcome import Judged
from harness.outcome.seed_result import SeedResult
from harness.plan.campaign import parse_campaign
from harness.plan.reading import read_lines
from harness.run.records.store import COUNTED, Counted
from harness.search.failures import shrink_time
from harness.search.failures import triage as triage_module
from harness.search.failures.shrink_time import ShrinkTime
from harness.search.failures.signature import FailureSignature, Shape, Symptom
from harness.search.failures.stored_failures import StoredFailure
from harness.search.failures.triage import NOT_COMPARED_MAX, ShrinkResult, Triage
from harness.search.summary.ending import problem_lines
from harness.search.summary.results import SweepTotals
from harness.search.work import CampaignProgress
from harness.shrink.target import Target
from tests.harness.search.test_timed_sweep import TINY

LOST = "durability/lost-write"


def triage_in(store, seconds=600.0, workers=1):
    return Triage(SweepTotals(), store, ShrinkTime(time.monotonic() + seconds, workers))


def shape(*faults, writes=("add",), steps=2):
    return Shape(frozenset(faults), frozenset(writes), steps)


class Sweep:
    """Failed runs without a subject, on a clock that the test moves."""

    def __init__(self, store, monkeypatch):
        self.now, self.shapes, self.store, self.seeds = 0.0, {}, store, 0
        monkeypatch.setattr(shrink_time, "time", SimpleNamespace(monotonic=lambda: self.now))
        monkeypatch.setattr(triage_module, "read_failure", self._read)
        monkeypatch.setattr(triage_module, "_describe", lambda failed, name: name)
        monkeypatch.setattr(triage_module, "stored_lines", lambda *_: [])
        self.triage = Triage(SweepTotals(), store, ShrinkTime(120.0, workers=1))

    def _read(self, run):
        return StoredFailure(run, run, None, "sim", LOST, FailureSignature(Symptom(LOST), shape=self.shapes[run]))

    def fail(self, *kinds, campaign="a", anomalies=(LOST,), wall_s=0.1, **more):
        directory = self.store / campaign / f"run-{self.seeds}"
        directory.mkdir(parents=True)
        fields = {"kinds": list(kinds), "kept": str(directory), "main_anomaly": anomalies[0], **more}
        run = SeedResult(self.seeds, "invalid", False, list(anomalies), 1, wall_s, [], **fields)
        self.seeds += 1
        progress = CampaignProgress(parse_campaign(TINY.replace("tiny", campaign), source="x"), SIMULATOR, iter(()))
        self.triage.totals.ledger.add(Judged(campaign, run))
        self.triage.add_run(progress, run)
        return directory

    def shrink_next(self, result, seconds=0.0):
        """`result` is a shape, or None for a shrink that stops early.  Return the seed, or None if none may begin."""
        job = self.triage.next_shrink(has_new_runs=True)
        if job is None:
            return None
        directory = Path(job.call.keywords["result"].kept)
        self.shapes[directory] = result
        self.now += seconds
        job.then(ShrinkResult(LOST, str(directory), seconds))
        return job.seeds[0]

    def end(self):
        self.triage.close()
        return self.triage.totals


@pytest.fixture
def sweep(tmp_path, monkeypatch):
    return Sweep(tmp_path, monkeypatch)


@pytest.mark.parametrize(
    ("first", "second", "stays"),
    [
        (shape("kill"), shape("kill", steps=4), False),
        (shape("kill"), shape("power loss"), True),
        (shape("kill"), shape("kill", writes=("add", "remove")), True),
        (shape("kill"), shape("kill", steps=66), True),
        (None, shape("kill"), True),
        (shape("kill"), None, True),
        (None, None, True),
    ],
)
def test_only_two_finished_shrinks_show_that_failures_are_one(sweep, first, second, stays):
    one, other = sweep.fail("kill", "pause"), sweep.fail("kill", "pause", campaign="b")
    assert (sweep.shrink_next(first), sweep.shrink_next(second)) == (0, 1)
    totals = sweep.end()
    assert one.exists() and other.exists() == stays
    assert (str(other) in [*totals.kept.values(), *totals.not_compared.values()]) == stays
    assert [run.seed for run in read_lines(sweep.store / COUNTED, Counted)] == ([] if stays else [1])


@pytest.mark.parametrize("is_shrunk", [False, True])
def test_no_claim_holds_about_the_faults_of_a_failure_without_a_smallest_schedule(sweep, monkeypatch, is_shrunk):
    ledger = sweep.triage.totals.ledger
    ledger.must_test_claims = True
    for name in ("skew", "leaves"):
        ledger.expect_claims({name: ExpectedClaim(says="")})
        ledger.evidence_for(name).held = 4
    run = sweep.fail("kill", "skew")
    if is_shrunk:
        without_faults = plan_for(parse_campaign(TINY, source="x"), 0, SIMULATOR, source="x")
        stored = StoredFailure(
            run, run / "smallest", replace(without_faults, faults=()), "sim", LOST, FailureSignature(None)
        )
        monkeypatch.setattr(triage_module, "read_failure", lambda _: stored)
    sweep.shrink_next(None)
    rows = {row.name: row for row in conclude(sweep.end().ledger).claims}
    assert (rows["skew"].state, rows["leaves"].state) == ("held" if is_shrunk else "not tested", "held")
    assert (f"shrink {run}" in rows["skew"].detail) is not is_shrunk


def test_a_failure_that_was_not_shrunk_stays_and_is_named(sweep):
    sweep.fail("kill")
    sweep.shrink_next(shape("kill"))
    second = sweep.fail("kill")
    totals = sweep.end()
    assert second.exists() and totals.not_compared == {"a seed 1": str(second)} and totals.distinct_failures == 1


@pytest.mark.parametrize(("has_place", "stays"), [(True, False), (False, True)])
def test_crashes_at_one_place_need_no_shrink(sweep, has_place, stays):
    crash = {"anomalies": ["crashes/node-crashed"], "has_crash_place": has_place}
    sweep.fail(causes=["KeyError a.py:1"], **crash)
    assert sweep.fail(causes=["KeyError a.py:1"], **crash).exists() == stays
    assert sweep.fail(causes=["KeyError a.py:2"], **crash).exists()


def test_another_anomaly_is_a_distinct_failure_although_no_time_was_left_to_shrink_it(sweep):
    sweep.fail("kill")
    sweep.shrink_next(shape("kill"))
    stuck = sweep.fail("kill", anomalies=["recovery/stuck"])
    sweep.fail("kill", anomalies=["recovery/stuck"])
    totals = sweep.end()
    assert totals.distinct_failures == 2
    assert any("recovery/stuck" in line and stuck.name in line for line in problem_lines(totals))


def test_a_run_with_a_further_anomaly_stays(sweep):
    sweep.fail("kill")
    both = sweep.fail("kill", anomalies=[LOST, "set_full/duplicate"])
    for _ in range(2):
        sweep.shrink_next(shape("kill"))
    assert both.exists()


def test_at_the_limit_the_runs_of_other_campaigns_stay(sweep):
    for _ in range(3 * NOT_COMPARED_MAX):
        sweep.fail("kill")
    rare = sweep.fail("kill", campaign="rare")
    totals = sweep.end()
    assert rare.exists() and len(totals.not_compared) == NOT_COMPARED_MAX
    assert len(list(sweep.store.glob("*/run-*"))) + totals.beyond_limit == sweep.seeds


def test_a_slow_failure_waits_if_its_last_runs_would_take_the_time_of_new_ones(sweep):
    sweep.fail("kill")
    sweep.shrink_next(shape("kill"))
    sweep.fail("kill", anomalies=["crashes/storm"], wall_s=20)
    assert sweep.shrink_next(None) is None
    assert sweep.triage.next_shrink(has_new_runs=False).seeds == [1]


def test_a_new_anomaly_is_shrunk_first_and_then_a_failure_with_other_faults(sweep):
    sweep.fail("kill")
    sweep.shrink_next(shape("kill"))
    sweep.fail("kill", "pause")
    sweep.fail("partition")
    sweep.fail("kill", anomalies=["set_full/duplicate"])
    assert [sweep.shrink_next(None) for _ in range(4)] == [3, 2, 1, None]


def test_new_runs_keep_their_share_although_each_run_fails_otherwise(sweep):
    shrinking_s = 0.0
    while sweep.now < 120:
        sweep.fail("kill", anomalies=[f"checker/anomaly-{sweep.seeds % 20}"])
        if sweep.shrink_next(None, seconds=4.0) is not None:
            shrinking_s += 4.0
        sweep.now += 1.0
    assert 0.25 < shrinking_s / sweep.now <= 0.4


def test_a_shrink_keeps_the_invariant_that_has_failed():
    def verdict(cause):
        return Verdict("invalid", [result("invariants", [Anomaly("invariant-failed", "", [], {"cause": cause})])])

    target = Target.of("invariants/invariant-failed", verdict("log_matching a.py:1"))
    assert target.is_shown(verdict("log_matching a.py:1")) and not target.is_shown(verdict("election_safety a.py:9"))
