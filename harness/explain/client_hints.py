"""Hints for a failure that the user's client or subject file may have caused, and not the system.

A history cannot show that a library has retried a request, or that a client has wrongly raised `Refused`.  But it shows
the anomalies that follow from these mistakes, and whether the run gave an occasion for them.
"""

from __future__ import annotations

import builtins
from collections.abc import Iterator, Sequence

from checkers.deadline import counts_too_much
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import FOREVER
from checkers.queue.jobs import REFUSED_BUT_DONE, REPEATED
from checkers.service.crashes import PROGRAM_EVENTS, TASK_FAILED
from checkers.verdict import Anomaly, Verdict

SHOWS_REFUSED = (REFUSED_BUT_DONE, "failed-but-visible", "unexpected", "phantom-entry", "phantom-value")
"""A write that the client has refused, and that took effect, gives one of these anomalies."""
COPIES = (REPEATED, "duplicated", "duplicate", "repeated-entry")
BREAK_REPLIES = ("reset", "lost-reply")
"""The faults that let a write take effect, and then take its answer away."""

REFUSAL = (
    "an adapter may raise Refused only if the request certainly had no effect. A timeout, a broken connection or an "
    "HTTP status 5xx may come after the effect, so let that exception out, and keep that status out of `refused`"
)
RETRIES = "if your client's library retries requests, turn that off, because a retried write can take effect twice"
REPEATS = "if a job may be done more than once, set repeats = true in the subject file"


def client_hints(evidence: Evidence, verdict: Verdict) -> Iterator[str]:
    """Yield the hints for each anomaly.  Several anomalies may give the same one."""
    subject = evidence.header.subject
    if subject is None or not subject.file or subject.maelstrom:  # the client is the harness's own
        return
    for anomaly in (anomaly for result in verdict.results for anomaly in result.anomalies):
        if anomaly.name == TASK_FAILED:
            yield from _about_exception(evidence, anomaly)
        if anomaly.name == REPEATED:
            yield REPEATS
        if anomaly.name in SHOWS_REFUSED and any(op.outcome == "fail" for op in _writes_behind(evidence, anomaly)):
            yield REFUSAL
        if _may_be_retry(evidence, anomaly):
            yield RETRIES


def _writes_behind(evidence: Evidence, anomaly: Anomaly) -> list[Operation]:
    """Return the writes that the anomaly cites.  If it cites only reads, return all writes to their objects."""
    lines = set(anomaly.events)
    objects = {op.object for op in evidence.operations if op.number in lines}
    writes = [op for op in evidence.operations if op.object in objects and op.writes]
    return [op for op in writes if op.number in lines] or writes


def _may_be_retry(evidence: Evidence, anomaly: Anomaly) -> bool:
    """A library retries after an error, so a fault must have met the write."""
    if anomaly.name in COPIES or counts_too_much(anomaly, evidence):
        return _meets_fault(evidence, _writes_behind(evidence, anomaly))
    if anomaly.name == "not-linearizable":  # most faults show real bugs in this way
        return any(fault.fault in BREAK_REPLIES for fault in evidence.header.faults)
    return False


def _meets_fault(evidence: Evidence, writes: Sequence[Operation]) -> bool:
    ends = {event.fault: event.t for _, event in evidence.faults if event.stage == "lifted"}
    spans = [(event.t, ends.get(event.fault, FOREVER)) for _, event in evidence.faults if event.stage == "injected"]
    return any(op.start_ns <= end and begin <= op.end_ns for op in writes for begin, end in spans)


def _about_exception(evidence: Evidence, anomaly: Anomaly) -> Iterator[str]:
    """Python's own exceptions, such as KeyError, get no hint, because they nearly always show a bug."""
    for told in evidence.told(*PROGRAM_EVENTS):
        name = str(told.data.get("error")).partition(":")[0].partition(" ")[0].rpartition(".")[2]
        if told.number in anomaly.events and name.isidentifier() and not hasattr(builtins, name):
            yield f'if a task may end by this exception, set expected_exceptions = ["{name}"] in the subject file'
