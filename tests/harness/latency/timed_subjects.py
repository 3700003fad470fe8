"""Subjects and campaigns for the tests of latency."""

from pathlib import Path

from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled_file
from harness.plan.campaign import campaign_from, read_campaign
from harness.subjects.subject import read_subject
from harness.support.places import ROOT

EXAMPLE = ROOT / "docs" / "examples" / "retry-storm"
BUDGET = "[latency]\nbudgets = [{ max_ms = 50 }]"


def service_file(folder, options="", more="", types='["gset"]'):
    adapter = Path(__file__).with_name("timed_service.py")
    head = f'name = "service"\nadapter = "{adapter}"\ntypes = {types}\nnodes = 1\ndurable = false'
    (folder / "subject.toml").write_text(f"{head}\noptions = {{ {options} }}\n{more}\n")
    return folder / "subject.toml"


def service(folder, options="", more="", **keys):
    return read_subject(service_file(folder, options, more, **keys))


def own_plan(subject, *, budget=None, faults=(), backend="sim", duration_s=2, **workload):
    checks = [{"name": "latency", "options": {"budgets": [budget]} if budget else {}}] if budget is not None else []
    tables = {
        "cluster": {"nodes": 1},
        "load": {"duration_s": duration_s},
        "workloads": [{"type": "gset", "rate": 100, **workload}],
    }
    campaign = campaign_from({"name": "x", "shows": "x", "checks": checks, "faults": [*faults], **tables}, source="x")
    return plan_for(campaign, 0, RunTarget(backend, subject), source="x")


def bundled_plan(name, subject, seed=0, **where):
    return plan_for(read_campaign(bundled_file(name)), seed, RunTarget(subject=subject, **where), source=name)


def latency_of(run):
    return next(result for result in run.verdict.results if result.checker == "latency")
