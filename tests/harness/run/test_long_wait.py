"""A simulated run waits long for a missing write, and so tells late, lost and stuck apart."""

import msgspec
import pytest
from msgspec.structs import replace

from checkers.long_wait import LONG_WAIT
from harness.explain.event_choice import around
from harness.explain.event_words import EventWords
from harness.explain.job_trail import trail_of
from harness.explain.schedule import size
from harness.plan.limits import SECOND
from harness.plan.plan import LongWait
from harness.report.marks import marks_of
from harness.shrink import shrink
from tests.further_cases import nightly
from tests.harness.run.brokers import OWN_TYPE, RESET, Case, anomalies, case

LOSSES = {
    "gset": ("durability", "lost-write"),
    "gcounter": ("counter", "out-of-bounds"),
    "queue": ("queue", "lost"),
    "job-queue": ("job-queue", "lost-job"),
    OWN_TYPE: (OWN_TYPE, "undone"),
}


def with_wait(planned: Case, long_wait) -> Case:
    return planned._replace(plan=replace(planned.plan, recovery=replace(planned.plan.recovery, long_wait=long_wait)))


def names_of(run, checker: str) -> set[str]:
    return {anomaly.name for name, anomaly in anomalies(run).items() if name.startswith(f"{checker}/")}


@pytest.mark.parametrize("type", ["gset", *nightly("gcounter", "queue", "job-queue", OWN_TYPE)])
def test_a_write_that_comes_after_half_an_hour_is_late_and_the_named_deadline_allows_it(tmp_path, type) -> None:
    settings = {"type": type, "drops": True, "redeliver_s": 1800}
    found = anomalies(case(tmp_path, **settings).run())
    assert {anomaly.name for anomaly in found.values()} == {"late"}
    late = found[f"{LOSSES[type][0]}/late"].data
    assert 1799 < late["arrived_ns"] / SECOND < 2100
    assert case(tmp_path, deadline_s=late["deadline_s"], **settings).run().verdict.validity == "valid"


@pytest.mark.parametrize("type", ["gset", "job-queue", *nightly("gcounter", "queue", OWN_TYPE)])
def test_a_write_that_never_comes_is_lost(tmp_path, type) -> None:
    checker, loss = LOSSES[type]
    run = case(tmp_path, type=type, drops=True).run()
    assert names_of(run, checker) == {loss} and "waited until 7200 s" in run.verdict.notes[0]


def test_the_way_of_a_lost_job_and_its_diagram_have_only_the_last_read_of_the_wait(tmp_path) -> None:
    run = case(tmp_path, type="job-queue", drops=True).run()
    lost = anomalies(run)["job-queue/lost-job"]
    rows = trail_of(EventWords(run.history), lost, [], None, count=10).rows
    assert [row.at_ns > 7200 * SECOND for row in rows if row.at_ns > 60 * SECOND] == [True]
    assert rows[-1].number in around(EventWords(run.history), lost.events)
    late_marks = [mark for mark in marks_of(run.evidence, lost) if mark.t > 60 * SECOND]
    assert late_marks and all(mark.t > 7200 * SECOND for mark in late_marks)


def test_the_way_has_the_fault_after_the_last_trace_although_the_job_was_not_seen_on_its_node(tmp_path) -> None:
    kill = '{ fault = "kill", nodes = [1], start_s = 0.4, duration_s = 0.01 }'
    pauses = '{ fault = "pause", nodes = [0], start_s = 0.5, duration_s = 0.01, every_s = 0.05, times = 6 }'
    run = with_wait(case(tmp_path, type="job-queue", drops=True, fault=f"{kill}, {pauses}"), msgspec.UNSET).run()
    trail = trail_of(EventWords(run.history), anomalies(run)["job-queue/lost-job"], [], None, count=10)
    assert any("kill node 1" in row.text for row in trail.rows)


@pytest.mark.parametrize("type", ["gset", *nightly("gcounter", "job-queue")])
def test_a_system_that_does_no_new_work_either_is_stuck(tmp_path, type) -> None:
    assert names_of(case(tmp_path, type=type, fault=RESET, halts=True).run(), LOSSES[type][0]) == {"stuck"}


def test_a_set_that_drops_each_other_element_has_lost_writes_although_it_also_drops_the_new_one(tmp_path) -> None:
    found = anomalies(case(tmp_path, drops_even=True).run())
    assert {"durability/lost-write", "recovery/stuck"} <= set(found)


def test_a_system_that_stops_after_its_last_job_is_stuck_too(tmp_path) -> None:
    kill = '{ fault = "kill", role = "worker", start_s = 0.7, duration_s = 0.1 }'
    halting = case(tmp_path, type="job-queue", fault=kill, halts=True)
    early = tuple(op for op in halting.plan.operations if op.at_ns < SECOND // 2)
    idle = halting._replace(plan=replace(halting.plan, operations=early))
    run = idle.run()
    assert list(anomalies(run)) == ["recovery/stuck"] and "deadline_s" in run.verdict.notes[0]
    assert list(anomalies(with_wait(idle, msgspec.UNSET).run())) == ["recovery/not-recovered"]


def test_the_limit_of_work_ends_each_replay_at_the_same_place(tmp_path) -> None:
    busy = with_wait(case(tmp_path, drops=True, ticks=True), LongWait(for_ns=7200 * SECOND, events=3000))
    first, second = busy.run(), busy.run()
    [end] = first.evidence.told(LONG_WAIT)
    assert end.data["out_of_work"] and first.virtual_s < 60
    assert (first.trace_hash, first.verdict) == (second.trace_hash, second.verdict)


def test_a_green_run_and_an_older_plan_do_not_wait(tmp_path) -> None:
    green = case(tmp_path)
    assert green.run().history.events == with_wait(green, msgspec.UNSET).run().history.events
    older = with_wait(case(tmp_path, fault=RESET, halts=True), msgspec.UNSET).run()
    assert names_of(older, "durability") == {"lost-write"} and older.virtual_s < 20


def test_shrinking_keeps_a_late_write_late_and_seldom_waits(tmp_path, monkeypatch) -> None:
    late, runs, execute = case(tmp_path, drops=True, redeliver_s=600), [], shrink.execute

    def noting(plan, **options):
        runs.append(execute(plan, **options))
        return runs[-1]

    monkeypatch.setattr(shrink, "execute", noting)
    shrinker = shrink.Shrinker(late.plan, "durability/late", where=late.where, stored=late.run())
    list(shrinker.steps())
    assert size(shrinker.plan) == 1 and "durability/late" in anomalies(Case(shrinker.plan, late.where).run())
    assert sum(run.virtual_s > 600 for run in runs) == 1 < len(runs)
