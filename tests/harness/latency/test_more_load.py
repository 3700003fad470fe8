"""A miss that chance can explain gets more requests, and a percentile is in percent."""

import msgspec
import pytest

from checkers.service.requests import MORE_LOAD
from harness.plan.stored_plan import read_plan
from harness.run.execution import execute
from tests.harness.latency.timed_subjects import BUDGET, bundled_plan, latency_of, own_plan, service

P90 = "[latency]\nrate = 20\nbudgets = [{ max_ms = 50, percentile = 90 }]"
"""The warm-up has 20 requests, the first part 100, and the further load 300."""


def run_with(tmp_path, options):
    subject = service(tmp_path, options, P90)
    run = execute(bundled_plan("opening-budget", subject), subject=subject, repeat=False)
    return run, any(run.evidence.told(MORE_LOAD))


@pytest.mark.parametrize(
    ("options", "validity", "goes_on"),
    [
        ("slow_every = 20", "valid", False),
        ("slow_every = 7, slow_until = 120", "valid", True),
        ("slow_every = 7", "invalid", True),
        ("slow_every = 2", "invalid", False),
    ],
)
def test_only_a_narrow_miss_gets_more_requests(tmp_path, options, validity, goes_on):
    run, went_on = run_with(tmp_path, options)
    assert (run.verdict.validity, went_on) == (validity, goes_on)
    requests = latency_of(run).figures["budgets"][0]["requests"]
    assert requests == pytest.approx(400 if goes_on else 100, rel=0.1)


def test_a_plan_without_an_early_end_runs_its_whole_load_and_no_more(tmp_path):
    subject = service(tmp_path, "slow_every = 7", P90)
    run = execute(own_plan(subject, budget={}, rate=50), subject=subject, repeat=False)
    assert run.plan.enough_ns is None and not any(run.evidence.told(MORE_LOAD))
    assert "a longer load would tell" in latency_of(run).anomalies[0].message


@pytest.mark.parametrize(("quantile", "hint"), [(0.99, "99"), (0.999, "99.9"), (1, "100")])
def test_a_small_percentile_is_in_percent_and_gets_a_warning(tmp_path, quantile, hint):
    subject = service(tmp_path)
    plan = own_plan(subject, budget={"max_ms": 50, "percentile": quantile}, duration_s=0.2)
    found = latency_of(execute(plan, subject=subject, repeat=False))
    assert found.validity == "valid" and found.remarks[0].note.endswith(f"write percentile = {hint}")


def test_a_subject_file_may_have_a_small_percentile(tmp_path):
    subject = service(tmp_path, more="[latency]\nbudgets = [{ max_ms = 50, percentile = 1 }]")
    assert subject.latency.budgets[0].percentile == 1


def test_a_stored_plan_with_a_quantile_still_runs(tmp_path):
    subject = service(tmp_path)
    stored = msgspec.json.encode(own_plan(subject, budget={"max_ms": 50, "percentile": 99}, duration_s=0.2))
    (tmp_path / "plan.json").write_bytes(stored.replace(b'"percentile":99', b'"percentile":0.99'))
    assert execute(read_plan(tmp_path / "plan.json"), subject=subject, repeat=False).verdict.validity == "valid"


def test_the_file_can_send_its_load_to_the_leader(tmp_path):
    more = 'offers = ["leader"]\n' + BUDGET.replace("]\n", ']\nroute = "leader"\n')
    assert all(op.leader for op in bundled_plan("opening-burst", service(tmp_path, more=more)).operations)
