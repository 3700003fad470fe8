"""Linearizable: each register and each lock behaves like a single copy, in an order that agrees with real time.

    `not-linearizable`  no order of the operations on one key obeys both the model and real time

Unknown: no operation succeeded, a lock was acquired only once, or the search took more than `steps_max` steps for one
key.

Cannot see: an order between keys, and operations that failed.

For maintainers: `checkers.linear.decide` does the check.
"""

from __future__ import annotations

from math import inf
from typing import Annotated, Any

from msgspec import Meta
from msgspec.structs import replace

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.linear.decide import NAME, STEPS_MAX, linearizable
from checkers.linear.model import ANY, Call, Model, frozen
from checkers.linear.models import MODELS
from checkers.traits import Traits
from checkers.verdict import (
    Anomaly,
    CheckResult,
    actions_not_tested,
    result,
)
from checkers.words import short

MODEL_OF = {"register": "cas-register", "lock": "lock"}
"""The model of each bundled workload."""


class LinearizableOptions(Options, frozen=True, kw_only=True):
    """With `model`, this model judges all objects, or those in `objects`."""

    model: str = ""
    objects: list[str] | None = None
    steps_max: Annotated[int, Meta(ge=1)] = STEPS_MAX

    def __post_init__(self) -> None:
        if self.model not in ("", *MODELS):
            raise ValueError(f"model: one of {', '.join(MODELS)}")


def check(evidence: Evidence, options: LinearizableOptions, own: Model | None = None) -> CheckResult:
    """Judge each object apart.  `own` is a user's model."""
    groups: dict[str, list[Operation]] = {}
    for entry in evidence.header.objects:
        usual = MODEL_OF.get(entry.type if entry.checker == NAME else entry.workload)
        name = entry.type if own else options.model or usual
        if name and (options.objects is None or entry.name in options.objects):
            groups.setdefault(name, []).extend(evidence.ops(object=entry.name))
    anomalies, unknown, notes, judged = [], [] if groups else ["no object has a model"], [], 0
    for name, operations in groups.items():
        calls = [_call(op) for op in operations if op.outcome != "fail"]
        found = linearizable(calls, own or MODELS[name](), steps_max=options.steps_max)
        anomalies += [_with_refused_write(anomaly, operations) for anomaly in found.anomalies]
        unknown += found.notes
        judged += found.figures["operations"]
        succeeded = [call.action for call in calls if call.ok]
        if never := sorted({op.action for op in operations}.difference(succeeded)):
            notes.append(actions_not_tested(f"{name}: never succeeded", never))
        if succeeded.count("acquire") == 1:
            unknown.append("only one acquire succeeded")
    return result(NAME, anomalies, unknown=unknown, notes=notes, figures={"operations": judged})


def _with_refused_write(anomaly: Anomaly, operations: list[Operation]) -> Anomaly:
    """The search never sees failed calls.  So add one whose value a cited read shows, and that no other call wrote."""
    for read in (op for op in operations if op.number in anomaly.events and op.ok and op.action == "read"):
        writes = [op for op in operations if op.object == read.object and _written(op) == [read.result]]
        if writes and all(write.outcome == "fail" for write in writes):
            write = writes[0]
            message = (
                f"a read shows {short(read.result)}, but node {write.node} had refused that {write.action} with "
                f"{short(write.complete.error)}; refuse only what certainly had no effect: {anomaly.message}"
            )
            return replace(anomaly, message=message, events=[write.number, *anomaly.events])
    return anomaly


def _written(op: Operation) -> list[Any]:
    if op.action == "cas" and isinstance(op.value, list):
        return op.value[-1:]
    return [op.value] if op.action == "write" else []


def _call(op: Operation) -> Call:
    """The order of the lines is the time: it also tells apart events at one instant."""
    shown, end, line = (frozen(op.result), op.completed_at, op.completed_at) if op.ok else (ANY, inf, op.invoked_at)
    return Call(op.action, frozen(op.value), shown, op.invoked_at, end, op.object, f"node {op.node}", line)


def checker_of_model(model: Model, name: str) -> Checker:
    """Return a checker for a user's model.  If `name` is that of a workload, it judges this workload's objects."""

    def check_own(evidence: Evidence, options: Any) -> CheckResult:
        objects = options.objects or [entry.name for entry in evidence.header.objects if entry.workload == name] or None
        return check(evidence, LinearizableOptions(objects=objects, steps_max=options.steps_max), model)

    return Checker(name, check_own, options=LinearizableOptions, needs_all_data=True)


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=("not-linearizable",),
    options=LinearizableOptions,
    usual=lambda run: False,  # a workload names it
    needs_all_data=True,
    traits=Traits(under_any_fault=True, at_any_time=True),
)
