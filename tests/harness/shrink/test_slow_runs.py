"""Shrinking when runs are slow, or when a race decides them.

The subject is a rule that says which plans fail.  So these tests need no server.
"""

import os
from itertools import islice
from random import Random

import pytest
from msgspec.structs import replace

from checkers.verdict import Anomaly
from harness.explain.schedule import size
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.compiler import compile_campaign
from harness.plan.scheduling import Scheduling
from harness.run.execution import execute
from harness.run.records.store import RunDirectory
from harness.shrink import budget, shrink, smallest, tries
from harness.shrink.bookmark import UNFINISHED, Bookmark, read_bookmark, write_bookmark
from harness.shrink.budget import Budget
from harness.shrink.shrink import Shrinker
from harness.shrink.smallest import SMALLEST, find_smallest

TARGET = "convergence/diverged"
STEPS = 40
CLOCK = [0]


@pytest.fixture(scope="module")
def failed():
    """A valid run, whose verdict gets an anomaly."""
    plan = compile_campaign(read_campaign(bundled()["baseline"]), 0, source="baseline")
    operations = plan.operations[:STEPS]
    run = execute(replace(plan, operations=operations, faults=(), load_ns=operations[-1].at_ns + 1))
    (result,) = (result for result in run.verdict.results if result.checker == "convergence")
    invalid = replace(result, validity="invalid", anomalies=[Anomaly("diverged", "planted", [])])
    return run, replace(run.verdict, validity="invalid", results=[invalid])


@pytest.fixture
def subject(failed, monkeypatch, tmp_path):
    """`subject(rule)` fails the plans for which `rule` holds, and returns one.  `subject.runs()` lists the runs."""
    run, invalid = failed
    log = tmp_path / "runs"
    log.touch()

    def fail_if(rule):
        def execute_by_rule(plan, *, directory=None, **_):
            outcome = type(run)(plan, run.history, invalid if rule(plan) else run.verdict, "hash", 0, 0)
            if directory is not None:
                smallest.store_outcome(outcome, directory)
            else:
                with log.open("a") as file:
                    file.write(f"{os.getpid()} {tries._digest(plan)} {rule(plan)}\n")
            return outcome

        monkeypatch.setattr(shrink, "execute", execute_by_rule)
        monkeypatch.setattr(smallest, "execute", execute_by_rule)
        return run.plan

    fail_if.runs = lambda: [line.split() for line in log.read_text().splitlines()]
    return fail_if


def has_operations(failed, *places):
    needed = {failed[0].plan.operations[place].id for place in places}
    return lambda plan: needed <= {op.id for op in plan.operations}


def shrunk(plan, **options):
    shrinker = Shrinker(plan, TARGET, **options)
    list(shrinker.steps())
    return shrinker


def test_several_processors_find_the_same_plan_as_one(failed, subject, monkeypatch):
    plan = subject(has_operations(failed, 3, 17, 30))
    monkeypatch.setattr(tries, "SIDE_BY_SIDE_S", 0.0)
    alone = shrunk(plan)
    assert {process for process, *_ in subject.runs()} == {str(os.getpid())}
    together = shrunk(plan, jobs=2)
    assert len({process for process, *_ in subject.runs()}) == 3
    assert together.plan == alone.plan and size(alone.plan) == 3 and together.finished


@pytest.mark.parametrize(("choices", "seconds"), [([4], 20), ([1, 1, 1, 1], 40)])
def test_only_runs_that_overlap_share_their_time(failed, monkeypatch, choices, seconds):
    monkeypatch.setattr(tries, "processor_time", lambda: CLOCK[0])
    plans = (replace(failed[0].plan, seed=seed) for seed in range(4))
    search = tries.Tries(Budget(100, jobs=2))
    search.longest_s = 1.0
    for length in choices:
        list(search.until_shown(takes_ten_seconds, list(islice(plans, length))))
    search.close()
    assert search.workers_s == 40
    assert seconds <= 100 * search.share_used <= seconds + 10  # a third run may begin before the second has ended


def takes_ten_seconds(_plan):
    CLOCK[0] += 10


def test_a_worker_that_dies_costs_only_its_candidates(failed, subject, monkeypatch, tmp_path):
    is_needed, parent, mark = has_operations(failed, 3), os.getpid(), tmp_path / "died"

    def dies_once(plan):
        if os.getpid() != parent and not mark.exists():
            mark.touch()
            os._exit(1)
        return is_needed(plan)

    monkeypatch.setattr(tries, "SIDE_BY_SIDE_S", 0.0)
    assert size(shrunk(subject(dies_once), jobs=2).plan) == 1 and mark.exists()


def test_short_searches_add_up_and_repeat_no_miss(failed, subject, monkeypatch, tmp_path):
    plan = subject(has_operations(failed, 3, 17, 30))
    monkeypatch.setattr(budget, "RUNS_WANTED", 6)
    run = RunDirectory(tmp_path / "run").path
    sizes = []
    for _ in range(30):
        found = find_smallest(plan, [TARGET], where=shrink.SIMULATOR, beside=run, budget_s=0, longest_s=600, jobs=1)
        sizes.append(size(found.outcome.plan))
        assert (run / SMALLEST / UNFINISHED).exists() != found.finished
        if found.finished:
            break
    assert found.finished and sizes[0] > sizes[-1] == 3 and sizes == sorted(sizes, reverse=True)
    misses = [digest for _, digest, shown in subject.runs() if shown == "False"]
    assert len(misses) == len(set(misses))


def test_a_search_begins_anew_if_the_earlier_schedule_no_longer_fails(failed, subject, tmp_path):
    run = RunDirectory(tmp_path / "run").path
    find_smallest(subject(has_operations(failed, 3, 17)), [TARGET], where=shrink.SIMULATOR, beside=run)
    found = find_smallest(subject(has_operations(failed, 30)), [TARGET], where=shrink.SIMULATOR, beside=run)
    assert size(found.outcome.plan) == 1


@pytest.mark.parametrize("content", [b"", b"{", b'{"misses": 3}', b"\xff"])
def test_a_bookmark_that_cannot_be_read_is_empty(tmp_path, content):
    (tmp_path / UNFINISHED).write_bytes(content)
    assert read_bookmark(tmp_path) == Bookmark()


def test_a_bookmark_keeps_the_plan_with_scenes(failed, tmp_path):
    write_bookmark(tmp_path, Bookmark(("ab",), failed[0].plan))
    assert read_bookmark(tmp_path) == Bookmark(("ab",), failed[0].plan)


@pytest.mark.parametrize(
    ("used_s", "runs", "is_over"), [(9, 500, False), (11, 500, True), (11, 3, False), (61, 3, True)]
)
def test_slow_runs_get_more_time_up_to_a_limit(used_s, runs, is_over):
    assert (Budget(10, 60).share_used(used_s=used_s, real_s=used_s, runs=runs) > 1) == is_over


def test_a_failure_that_needs_a_race_gets_further_tries(failed, subject, monkeypatch):
    """Each other plan wins the race with a chance of 1 in 25."""
    is_needed = has_operations(failed, 3, 17, 30)
    racing = replace(failed[0].plan, scheduling=Scheduling())

    def wins_race(plan):
        return plan.operations == racing.operations or Random(repr(plan.operations)).random() < 0.04

    subject(lambda plan: is_needed(plan) and wins_race(plan))
    assert size(shrunk(racing).plan) <= 10
    monkeypatch.setattr(shrink, "FURTHER_TRIES", 0)
    assert size(shrunk(racing).plan) > 10


def test_a_failure_without_a_race_gets_none(failed, subject):
    plan = replace(subject(has_operations(failed, *range(12))), scheduling=Scheduling())
    assert size(shrunk(plan).plan) == 12
    assert len(subject.runs()) < 150
