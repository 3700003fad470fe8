"""Plans with scenes, and what their runs have recorded."""

from msgspec.structs import replace

from checkers.history import FaultEvent
from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.run.execution import execute


def drawn_plan(subject, seed, campaign="swarm-scenes"):
    """The plan has no standing fault."""
    plan = plan_for(read_campaign(bundled()[campaign]), seed, RunTarget("sim", subject), source="test")
    return replace(plan, faults=plan.faults[:1])


def first_failure(subject, seeds):
    """The first run that is not valid, or None."""
    runs = (execute(drawn_plan(subject, seed), subject=subject, repeat=False) for seed in seeds)
    return next((run for run in runs if run.verdict.validity != "valid"), None)


def script_of(plan):
    return plan.faults[0].fault.script


def with_script(plan, script):
    (planned,) = plan.faults
    return replace(plan, faults=(replace(planned, fault=replace(planned.fault, script=tuple(script))),))


def strikes_of(run):
    """The ordinary faults that the scenes have started."""
    return [event.entry for event in run.history.events if isinstance(event, FaultEvent) and event.entry]


def notes_of(run):
    events = (event for event in run.history.events if isinstance(event, FaultEvent))
    return [event.note for event in events if event.fault == "scenes-0" and event.stage == "observed"]
