"""The budgets in a subject's file are claims, which a sweep tests."""

import json

import pytest

from harness.backends.registry import BACKENDS
from harness.cli.parser import main
from harness.fit.fit import RunTarget
from harness.fit.runnable.obstacles import plan_obstacles
from harness.outcome import evidence
from harness.plan.workloads import BUNDLED
from harness.run.execution import execute
from harness.shrink.shrink import Shrinker
from harness.subjects.claims import claims_of
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput
from tests.further_cases import nightly
from tests.harness.latency.timed_subjects import (
    BUDGET,
    EXAMPLE,
    bundled_plan,
    latency_of,
    own_plan,
    service,
    service_file,
)
from tests.harness.namespaces.servers_here import needs_namespaces

CAMPAIGNS = ("opening-budget", "opening-burst", "swarm-bursts")


def budgets_of(plan):
    return next(check.options["budgets"] for check in plan.checks if check.name == "latency")


@pytest.mark.parametrize("name", CAMPAIGNS)
def test_only_a_subject_with_a_budget_gets_these_campaigns(tmp_path, name):
    for more, runs in (("", False), (BUDGET, True)):
        subject = service(tmp_path, more=more)
        assert (plan_obstacles(bundled_plan(name, subject), "sim", subject) == []) is runs


def test_no_other_bundled_campaign_judges_the_budget(tmp_path):
    plan = bundled_plan("swarm-gossip", service(tmp_path, more=BUDGET))
    assert not plan.punctual and plan.machines.late_loops


@pytest.mark.parametrize("round_s", [0.1, 3])
@pytest.mark.parametrize("name", CAMPAIGNS)
def test_the_load_has_the_rate_of_the_file_and_outlasts_the_recovery(tmp_path, name, round_s):
    more = f"round_s = {round_s}\n[latency]\nrate = 40\nbudgets = [{{ max_ms = 50, warm_up_s = 4 }}]"
    plan = bundled_plan(name, service(tmp_path, more=more), restart_s=2)
    assert sum(op.at_ns < 4e9 for op in plan.operations) == pytest.approx(160, rel=0.1)
    assert all(fault.start.at_ns > 4e9 for fault in plan.faults)
    faults_end_ns = max((fault.start.at_ns + fault.duration_ns for fault in plan.faults), default=4e9)
    calm_from_ns = faults_end_ns + (budgets_of(plan)[0]["recovers_within_s"] or 0) * 1e9
    assert sum(calm_from_ns < op.at_ns < plan.enough_ns for op in plan.operations) >= 180


@pytest.mark.parametrize("has_cas", [True, False])
def test_a_register_gets_the_whole_rate_with_or_without_cas(tmp_path, has_cas):
    actions = ["read", "write", "cas"] if has_cas else ["read", "write"]
    methods = "".join(f"    async def {action}(self, *arguments): ...\n" for action in actions)
    (tmp_path / "adapter.py").write_text(f"class Node:\n{methods}\nasync def start(node):\n    return Node()\n")
    head = 'name = "store"\nadapter = "adapter.py"\ntypes = ["register"]'
    (tmp_path / "subject.toml").write_text(f"{head}\n{BUDGET}\nrate = 500\n")

    plan = bundled_plan("opening-budget", read_subject(tmp_path / "subject.toml"))

    assert any(op.action == "cas" for op in plan.operations) is has_cas
    assert sum(op.at_ns < 4e9 for op in plan.operations) == pytest.approx(2000, rel=0.05)


@pytest.mark.parametrize("type", [name for name in BUNDLED if name != "drivers"])
def test_each_type_can_have_a_budget(tmp_path, type):
    subject = service(tmp_path, more=BUDGET.replace("]\n", "]\nrate = 20\n"), types=json.dumps([type]))
    calm, burst = (bundled_plan(name, subject) for name in CAMPAIGNS[:2])
    assert not plan_obstacles(calm, "sim", subject) and len(calm.operations) >= 150
    assert bool(burst.unsuited) is (BUNDLED[type].turn is not None)


def test_a_check_without_budgets_has_those_of_the_file(tmp_path):
    subject = service(tmp_path, more=BUDGET)
    assert budgets_of(own_plan(subject, budget={}))[0]["max_ms"] == 50
    assert budgets_of(own_plan(subject, budget={"max_ms": 7})) == [{"max_ms": 7}]


@pytest.mark.parametrize(
    ("table", "place"),
    [
        ("budgets = []", "latency.budgets"),
        ("budgets = [{ max = 5 }]", "latency.budgets[0]"),
        ("budgets = [{ max_ms = 0 }]", "latency.budgets[0].max_ms"),
        ("budgets = [{ max_ms = 5, window = 'faulted' }]", "latency.budgets[0].window"),
        ("budgets = [{ max_ms = 5, percentile = 99.9999 }]", "latency.budgets[0].percentile"),
        ("route = 'leader'\nbudgets = [{ max_ms = 5 }]", "latency.route"),
        ("rate = 0\nbudgets = [{ max_ms = 5 }]", "latency.rate"),
    ],
)
def test_a_wrong_table_is_refused_with_its_place(tmp_path, table, place):
    with pytest.raises(BadInput) as raised:
        service(tmp_path, more=f"[latency]\n{table}")
    assert raised.value.place.startswith(place)


@pytest.mark.parametrize("name", [CAMPAIGNS[1], *nightly(*CAMPAIGNS[2:])])
def test_a_burst_shows_the_retry_storm_and_not_in_the_repaired_shop(name):
    storm, repaired = (read_subject(EXAMPLE / file) for file in ("subject.toml", "repaired.toml"))
    found = latency_of(execute(bundled_plan(name, storm), subject=storm, repeat=False))
    assert [anomaly.name for anomaly in found.anomalies] == ["slow-recovery"]
    assert execute(bundled_plan(name, repaired), subject=repaired, repeat=False).verdict.validity == "valid"


@pytest.mark.parametrize(("stalls_s", "validity"), [(0, "valid"), (3, "invalid")])
def test_a_long_run_shows_a_stall_that_comes_once_a_minute(tmp_path, stalls_s, validity):
    subject = service(tmp_path, f"stalls_s = {stalls_s}", BUDGET.replace("]\n", "]\nrate = 10\n"))
    assert execute(bundled_plan("long-budget", subject), subject=subject, repeat=False).verdict.validity == validity


def test_a_high_rate_makes_the_long_run_shorter(tmp_path):
    plan = bundled_plan("long-budget", service(tmp_path, more=BUDGET.replace("]\n", "]\nrate = 1000\n")))
    assert 20e9 < plan.enough_ns < 22e9


def test_shrinking_keeps_the_load_and_the_burst_that_begins_the_storm():
    storm = read_subject(EXAMPLE / "subject.toml")
    plan = bundled_plan("opening-burst", storm)
    shrinker = Shrinker(plan, "latency/slow-recovery", where=RunTarget("sim", storm))
    list(shrinker.steps())
    assert shrinker.finished and (shrinker.plan.operations, shrinker.plan.faults) == (plan.operations, plan.faults)


def swept(capsys, subject, *options):
    arguments = ["sweep", "--until-caught", "--json", "--subject", str(subject), *options]
    main([*arguments, "--store", str(subject.parent / "store")])
    record = json.loads(capsys.readouterr().out)
    return record["coverage"]["runs"], {row["name"]: row for row in record["claims"]}


def test_a_sweep_in_the_simulator_alone_does_not_count_the_budget_as_tested(tmp_path, capsys, monkeypatch):
    monkeypatch.setitem(BACKENDS, "local", BACKENDS["local"]._replace(setup_obstacle=lambda _: "no namespaces"))
    more = "[latency]\nrate = 10\nbudgets = [{ max_ms = 50, percentile = 50, recovers_within_s = 1 }]"
    runs, claims = swept(capsys, service_file(tmp_path, more=more), "--for", "2s", "--backend", "sim")
    assert [*runs] == ["sim"]
    assert claims["latency budgets"]["state"] == "not tested" and "only waits" in claims["latency budgets"]["detail"]


def test_a_valid_run_with_a_burst_tests_that_claim_and_a_campaign_s_own_budget_does_not(tmp_path):
    more = "[latency]\nrate = 10\nbudgets = [{ max_ms = 50, percentile = 50, recovers_within_s = 1 }]"
    subject = service(tmp_path, more=more)
    burst = {"fault": "burst", "start_s": 0.5, "duration_s": 0.1}
    own = own_plan(subject, budget={"max_ms": 900}, faults=[burst])
    for plan, tests_it in ((bundled_plan("opening-burst", subject), True), (own, False)):
        run = execute(plan, subject=subject, repeat=False)
        tested = evidence.tested_claims(claims_of(subject), run, evidence.facts_of_run(run, ["burst"]))
        assert run.verdict.validity == "valid" and ("latency after a burst" in tested) is tests_it


@pytest.mark.nightly
@needs_namespaces
def test_a_plain_sweep_measures_computing_on_real_nodes(tmp_path, capsys):
    more = "[latency]\nrate = 5\nbudgets = [{ max_ms = 1, percentile = 50 }]"
    runs, claims = swept(capsys, service_file(tmp_path, "wait_ms = 0, computes_ms = 20", more), "--for", "2s")
    assert runs["local"] == {"opening-budget": 1}
    is_busy_machine = "was unknown" in claims["latency budgets"]["detail"]
    assert claims["latency budgets"]["state"] == ("not tested" if is_busy_machine else "broken")
