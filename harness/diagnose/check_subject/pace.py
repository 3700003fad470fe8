"""Measures the subject's round, with which bundled campaigns scale, and suggests the key `round_s`."""

from __future__ import annotations

from collections.abc import Iterator

from checkers.evidence.evidence import Evidence
from harness.diagnose.check_subject.steps import Note
from harness.diagnose.check_subject.trial import Trial
from harness.plan.limits import ROUND_S, SECOND

CLOSE = 2.0
"""A round within this factor of the assumed one fits, because a swarm draws its times widely."""


def advice(trial: Trial, what: str, seconds: float, *, may_shorten: bool) -> Note:
    assumed = trial.subject.round_s or trial.subject.kind.round_s
    if seconds <= assumed * CLOSE and (seconds >= assumed / CLOSE or not may_shorten):
        return Note(f"{what} took {seconds:.1f} s; the campaigns assume round_s = {assumed:g}, which fits")
    round_s = min(max(0.1, seconds), ROUND_S.le or seconds)
    return Note(f"{what} took {seconds:.1f} s; put round_s = {round_s:.2g} into the subject file")


def spread(trial: Trial) -> Iterator[str]:
    """A write may spread at once while its repair takes a round, so a short time gives no advice."""
    item = next((item for item in trial.items if item.read), None)
    if item is None or trial.write(item) is None:
        return
    begun, written = trial.cluster.now, trial.read(trial.writer, item)
    if written.ok and trial.until(lambda: all(trial.read(node, item) == written for node in trial.nodes)):
        yield advice(trial, "spreading a write", trial.cluster.now - begun, may_shorten=False)


def outage_beyond_load(evidence: Evidence) -> float | None:
    """Return the seconds from the end of the last fault to the next answer, if that came only after the load.

    An application may need seconds to start, and a short run then has no answer after its restart.
    """
    lifted_ns = max((event.t for _, event in evidence.faults if event.stage == "lifted"), default=None)
    if lifted_ns is None:
        return None
    served_ns = min((op.end_ns for op in evidence.operations if op.ok and op.start_ns >= lifted_ns), default=None)
    if served_ns is None or evidence.healed is None or served_ns < evidence.healed:
        return None
    return (served_ns - lifted_ns) / SECOND
