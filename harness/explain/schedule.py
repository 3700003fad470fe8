"""Puts a plan into words, and says which failures look alike."""

from __future__ import annotations

import re
from collections.abc import Sequence

from checkers.verdict import Verdict
from faults.kinds.kind import LinksFault
from faults.kinds.leave import Leave
from faults.kinds.small_frames import SmallFrames
from faults.planned import At, PlannedFault, Trigger
from harness.explain.event_words import between, request
from harness.explain.render import causes, failing_anomalies
from harness.plan.plan import Plan, PlannedOperation

EVENTS_SHOWN = 20
SHRINK_BADLY = ("convergence", "availability", "work", "footprint", "ticks")
"""Checkers whose anomalies need a whole run.  If another checker has found an anomaly, that one is shrunk instead."""


def targets(anomalies: Sequence[str]) -> list[str]:
    """Sort anomalies such as "durability/lost-write".  First come those that a small plan can show."""
    return sorted(anomalies, key=lambda one: one.partition("/")[0] in SHRINK_BADLY)


def size(plan: Plan) -> int:
    """Return the number of operations and faults."""
    return len(plan.operations) + len(plan.faults)


def schedule_lines(plan: Plan) -> list[str]:
    """Return a line for each operation and fault, by time, at most EVENTS_SHOWN.  Triggered faults come last."""
    events: list[PlannedOperation | PlannedFault] = [*plan.operations, *plan.faults]
    lines = [f"    {_when(one)}  {_what(one)}" for one in sorted(events, key=_time)]
    more = len(lines) - EVENTS_SHOWN
    return lines if more <= 0 else [*lines[:EVENTS_SHOWN], f"    and {more} more"]


def fingerprint(plan: Plan, verdict: Verdict) -> str:
    """Return a text that is equal for failures that look alike, so that each distinct failure is reported once.

    `plan` is the smallest schedule of a failure.  The text has the first anomaly, then the kinds of operations and
    faults in `plan`, in order, if there are few.  Without an anomaly, it has the validity instead.  Crashes differ by
    their cause alone, because many need no fault at all.
    """
    anomalies = failing_anomalies(verdict)
    if not anomalies:
        return f"{plan.campaign}: {verdict.validity}, expected {plan.expect.validity}"
    target = targets(anomalies)[0]
    if crashed := causes(verdict):
        return f"{target} ({crashed[0]})"
    # Verdicts of 5ee419d have no cause, and its counted.jsonl has the name of the exception.
    crashes = [one.message for result in verdict.results if result.checker == "crashes" for one in result.anomalies]
    if crashes and (exception := re.search(r"\w+(Error|Exception)\b", crashes[0])):
        target += f" ({exception[0]})"
    if not 0 < size(plan) <= EVENTS_SHOWN:
        return target
    events: list[PlannedOperation | PlannedFault] = [*plan.operations, *plan.faults]
    kinds = [_kind(one) for one in sorted(events, key=_time)]
    return f"{target}: {', '.join(kinds)}"


def _kind(one: PlannedOperation | PlannedFault) -> str:
    return one.action if isinstance(one, PlannedOperation) else one.fault.__struct_config__.tag  # type: ignore[return-value]


def _time(one: PlannedOperation | PlannedFault) -> float:
    if isinstance(one, PlannedOperation):
        return one.at_ns
    return one.start.at_ns if isinstance(one.start, At) else float("inf")


def _when(one: PlannedOperation | PlannedFault) -> str:
    at = _time(one)
    return "triggered" if at == float("inf") else f"{at / 1e9:7.3f} s"


def _what(one: PlannedOperation | PlannedFault) -> str:
    if isinstance(one, PlannedOperation):
        value = repr(one.value) if one.seen is None else "an element that it has read"
        value = value if one.seen is None or one.value is None else f"[the value that it saw last, {one.value!r}]"
        said = f"node {one.node}: {request(one.action, one.object, value, one.level)}"
        return said if one.request is None else f"{said}, in request {one.request}"
    end = "until the heal" if one.duration_ns is None else f"for {one.duration_ns / 1e9:.3f} s"
    if isinstance(one.fault, Leave | SmallFrames):
        return one.what
    start = one.start
    trigger = f", after {start.after} {start.count} of node {start.node}" if isinstance(start, Trigger) else ""
    links = between(one.fault.links) if isinstance(one.fault, LinksFault) else ""
    return f"{one.what}{links}, {end}{trigger}"
