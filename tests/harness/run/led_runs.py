"""Runs the classes of `led_set` in the simulator."""

from pathlib import Path

from msgspec.structs import replace

from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import campaign_from, read_campaign
from harness.run.execution import execute
from harness.subjects.subject import Subject


def subject(variant="Node", **fields):
    fields = {"types": ("gset",), "offers": ("leader", "members"), "takes": ("objects", "integers"), **fields}
    return Subject(name="led", python=f"led_set:{variant}", file=Path(__file__).with_name("led.toml"), **fields)


def planned(*faults, seed=0, **tables):
    usual = {"cluster": {"nodes": 5}, "load": {"duration_s": 5}, "workloads": [{"type": "gset", "rate": 10}]}
    campaign = campaign_from({"name": "x", "shows": "x", "faults": list(faults), **usual, **tables}, source="x")
    return plan_for(campaign, seed, RunTarget("sim", subject()), source="x")


def for_server(name, **fields):
    """The plan of a bundled campaign for a subject with an adapter."""
    server = replace(subject(**fields), python="", adapter="led_set.py")
    return plan_for(read_campaign(bundled()[name]), 0, RunTarget("local", server), source=name)


def run(plan, variant="Node", **options):
    return execute(plan, subject=subject(variant), **options)


def result_of(run, checker):
    return next(result for result in run.verdict.results if result.checker == checker)
