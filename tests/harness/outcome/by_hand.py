"""Results of runs that never ran: a plan, a history and a verdict, each written by hand."""

from functools import cache

from msgspec.structs import replace

from checkers.history import NOTHING_TO_HIT, Complete, FaultEvent, History, Invoke, ObjectEntry
from checkers.verdict import Anomaly, CheckResult, Verdict, worst
from faults.kinds.kill import Kill
from faults.planned import At, PlannedFault
from harness.fit.fit import plan_for
from harness.run.execution import Result
from tests.checkers.histories import header
from tests.harness.search.test_swarms import campaign, example

REGISTER = ObjectEntry("r", "register")
SET = ObjectEntry("s", "gset")
USERS = ObjectEntry("u", "custom", "shop:orders", checker="linearizable")
KILL = Kill(nodes=(1,))


@cache
def _outline():
    return plan_for(campaign("opening-partition"), 0, example("raft"), source="-", outline=True)


def plan(*, seeds=(), **fields):
    """Three nodes with three objects, and without faults or checks."""
    fields = {"campaign": "short", "objects": (REGISTER, SET, USERS), "faults": (), "checks": (), **fields}
    return replace(_outline(), cluster=replace(_outline().cluster, seeds=seeds), **fields)


def planned(fault=KILL, id="f0", **fields):
    return PlannedFault(id=id, fault=fault, start=At(0), **fields)


def request(action="write", object="r", outcome="ok", error=None, process="c0", **fields):
    return [
        Invoke(op=0, process=process, node=0, t=0, intended=0, object=object, action=action, **fields),
        Complete(op=0, t=1, outcome=outcome, error=error),
    ]


def skipped(fault, reason):
    return [
        FaultEvent(
            fault=fault, stage="lifted", t=1, evidence={"skipped": reason, NOTHING_TO_HIT: reason} if reason else {}
        )
    ]


def checked(checker, validity="valid", **figures):
    return CheckResult(checker, validity, figures=figures)


def anomaly_of(checker, name="wrong", **data):
    return CheckResult(checker, "invalid", [Anomaly(name, "", [], data)])


def result(*, events=(), results=(), hits=None, backend="sim", **fields):
    """`hits` counts the effects of each fault.  `fields` are those of the plan."""
    its_plan = plan(**fields)
    its_header = replace(header(), backend=backend, objects=list(its_plan.objects))
    history = History(header=its_header, events=[event for group in events for event in group])
    results = [checked("exposure", bites=hits or {}), *results]
    return Result(its_plan, history, Verdict(worst(found.validity for found in results), results), None, 0.0, 0.0)
