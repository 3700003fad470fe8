"""The load and its faults begin when a write has gone through the whole system."""

import pytest
from msgspec.structs import replace

from checkers.exposure.warm_up import WARM_UP, is_of_warm_up
from harness.fit.fit import plan_for
from harness.plan.bundled import bundled_file
from harness.plan.campaign import read_campaign
from harness.shrink.shrink import Shrinker
from tests.further_cases import nightly
from tests.harness.namespaces.servers_here import needs_namespaces
from tests.harness.run.brokers import anomalies, case

KILL = '{ fault = "kill", role = "worker", start_s = 0.6, duration_s = 0.1 }'
SLOW_WORKERS = {"type": "job-queue", "fault": KILL, "deadline_s": 10, "boot_s": 2, "work_s": 0.2}


@pytest.fixture(autouse=True)
def with_a_short_wait_for_lost_jobs(monkeypatch):
    monkeypatch.setattr("harness.fit.checks.long_wait.EVENTS", 5000)


def warm_up_of(run):
    [event] = run.evidence.told(WARM_UP)
    return event.data


@pytest.mark.parametrize(
    ("type", "workers", "boot_s", "anomaly"),
    [
        ("job-queue", 2, 2, "job-queue/lost-job"),
        ("gset", 1, 3, "durability/lost-write"),
        ("queue", 2, 2, "queue/lost"),
        *nightly(("job-queue", 5, 8, "job-queue/lost-job"), ("job-queue", 1, 0, "job-queue/lost-job")),
    ],
)
def test_a_kill_meets_workers_that_hold_work(tmp_path, type, workers, boot_s, anomaly):
    settings = SLOW_WORKERS | {"type": type, "role": f"nodes = {workers}", "boot_s": boot_s}
    assert anomaly in anomalies(case(tmp_path, **settings).run())
    correct = case(tmp_path, redeliver_s=4 + boot_s, **settings | {"deadline_s": 20}).run()
    assert correct.verdict.validity == "valid"
    assert boot_s - 0.1 < warm_up_of(correct)["for_ns"] / 1e9 < 1.2 * boot_s + 0.3


def test_a_stored_plan_without_a_warm_up_runs_as_before(tmp_path):
    new = case(tmp_path, **SLOW_WORKERS)
    run = new._replace(plan=replace(new.plan, warm_up_ns=None)).run()
    assert run.verdict.validity == "valid"
    assert not any(map(is_of_warm_up, run.evidence.operations))


@needs_namespaces
def test_a_kill_meets_real_workers_that_hold_work(tmp_path):
    run = case(tmp_path, backend="local", **SLOW_WORKERS | {"deadline_s": 8, "work_s": 0.3}).run()
    assert not warm_up_of(run)["waiting"]
    [figures] = (found.figures for found in run.verdict.results if found.checker == "job-queue")
    assert 0 < figures["jobs_done"] < figures["jobs_accepted"]  # on a busy machine, the verdict on these is unknown


def test_a_system_that_is_ready_hardly_waits(tmp_path):
    run = case(tmp_path, type="gcounter", fault=KILL, redeliver_s=1).run()
    assert run.verdict.validity == "valid"
    assert warm_up_of(run)["for_ns"] < 0.1e9


def test_a_system_that_never_works_fails_after_the_limit(tmp_path):
    never = case(tmp_path, **SLOW_WORKERS | {"boot_s": 10**6})
    run = never.run()
    assert run.verdict.validity == "invalid"
    assert warm_up_of(run)["waiting"] == ["job-queue0"]
    assert warm_up_of(run)["for_ns"] < 1.2 * never.plan.warm_up_ns


def test_faults_that_begin_before_any_work_make_the_run_unknown(tmp_path):
    late = case(tmp_path, **SLOW_WORKERS | {"boot_s": 4})
    run = late._replace(plan=replace(late.plan, warm_up_ns=10**9)).run()
    assert [found.checker for found in run.verdict.results if found.validity != "valid"] == ["exposure"]
    assert run.verdict.validity == "unknown"


@pytest.mark.parametrize(
    ("table", "warms_up"),
    [
        ('fault = "kill", role = "worker", start_s = 0', False),
        ('fault = "link", latency_ms = 50, start_s = 0, duration_s = 0.5', False),
        ('fault = "link", latency_ms = 50, start_s = 0', True),
        ('fault = "kill", role = "worker"', True),
        ('fault = "kill", role = "worker", start_s = 0, duration_s = 0.1, every_s = 0.3, times = 3', True),
    ],
)
def test_only_a_fault_that_aims_at_the_start_comes_without_a_warm_up(tmp_path, table, warms_up):
    assert bool(case(tmp_path, fault=f"{{ {table} }}").plan.warm_up_ns) == warms_up


@pytest.mark.parametrize(("name", "warms_up"), [("opening-start", False), ("opening-power-loss", True)])
def test_the_opening_still_hits_the_start(tmp_path, name, warms_up):
    where = case(tmp_path, type="job-queue").where
    assert bool(plan_for(read_campaign(bundled_file(name)), 0, where, source=name).warm_up_ns) == warms_up


@pytest.mark.parametrize("boot_s", [0, 2])
def test_the_smallest_plan_has_a_warm_up_only_if_it_needs_one(tmp_path, boot_s):
    slow = case(tmp_path, **SLOW_WORKERS | {"boot_s": boot_s})
    shrinker = Shrinker(slow.plan, "job-queue/lost-job", where=slow.where)
    *_, steps = shrinker.steps()
    assert steps == 2
    assert bool(shrinker.plan.warm_up_ns) == bool(boot_s)
