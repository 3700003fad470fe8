"""The signature of a failure, by which the output groups failed runs.

A signature has the leading *symptom* of a run, and the *shape* of its smallest schedule.  Two failures are duplicates
if they have the same symptom, and either that symptom names a place in the code, or their shapes are alike.

Similarity only groups the output.  Two bugs can have one signature, and one bug can have several.  So only a run may
close a failure: `accepted` and `replay_stored` make these runs.
"""

from __future__ import annotations

import re
from typing import NamedTuple

import msgspec

from checkers.evidence.operations import QUESTIONS
from checkers.service import commands, crashes
from checkers.verdict import Anomaly, Verdict
from harness.explain.leaders import without_questions
from harness.explain.render import LOST_WRITE, causes, failing_anomalies
from harness.explain.schedule import size, targets
from harness.fit.fit import fault_kinds
from harness.plan.plan import Plan

SIZE_FACTOR = 3
"""A bug that needs 65 writes is not the one that needs a single write.  But a few steps often stay by chance."""
ON_SOME_NODES = "on some nodes"
_LINE = re.compile(r"\S+:\d+")


class Symptom(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """An anomaly such as "crashes/node-crashed", and what tells it from other anomalies of that name.

    The `cause` of a crash has the deepest frame of the user's code, if the crash names one.  That of a missed budget
    is the budget's name.  A lost write that another node still has is ON_SOME_NODES: it was not replicated, which is
    another bug than a loss of all copies.  Most anomalies have no cause.
    """

    anomaly: str
    cause: str = ""

    @property
    def has_line(self) -> bool:
        """Whether the cause has a line of code, which any edit may move."""
        return bool(_LINE.search(self.cause))

    def may_have_moved_to(self, other: Symptom) -> bool:
        """Whether `other` differs at most in the file, the function and the line of its cause."""
        return self.anomaly == other.anomaly and _without_place(self.cause) == _without_place(other.cause)

    def __str__(self) -> str:
        return f"{self.anomaly} ({self.cause})" if self.cause else self.anomaly


def _without_place(cause: str) -> str:
    """A cause that ends with its line has the form "KeyError function file.py:3"."""
    words = cause.split()
    if words and _LINE.fullmatch(words[-1]):
        return words[0]
    return " ".join(word for word in words if not _LINE.fullmatch(word))


def symptoms_of(plan: Plan, verdict: Verdict) -> list[Symptom]:
    """Return the symptoms of a run that its campaign does not expect, each once, and the leading one first."""
    found = [
        Symptom(f"{result.checker}/{anomaly.name}", _cause_of(anomaly, plan))
        for result in verdict.results
        for anomaly in result.anomalies
        if anomaly.name not in plan.expect.allowed
    ]
    order = targets(failing_anomalies(verdict), verdict)
    return sorted(dict.fromkeys(found), key=lambda symptom: order.index(symptom.anomaly))


def _cause_of(anomaly: Anomaly, plan: Plan) -> str:
    if anomaly.name == LOST_WRITE and 0 < len(anomaly.data.get("nodes", ())) < len(plan.core):
        return ON_SOME_NODES
    budget = anomaly.data.get("budget")
    return str(anomaly.data.get("cause") or (budget if isinstance(budget, str) else ""))


def crash_places(verdict: Verdict) -> dict[str, str]:
    """Return the causes that name a place in the code, each with its anomaly, such as "crashes/node-crashed".

    A failed assertion or invariant has a place.  A crash has one only with a line of code: "signal SIGSEGV" fits any
    bug.  A failed test command names only the command.
    """
    leading_causes = causes(verdict)
    places = {}
    for result in verdict.results:
        for anomaly in result.anomalies:
            cause = str(anomaly.data.get("cause"))
            names_place = bool(_LINE.search(cause)) or result.checker not in (crashes.NAME, commands.NAME)
            if cause in leading_causes and names_place:
                places[cause] = f"{result.checker}/{anomaly.name}"
    return places


class Shape(NamedTuple):
    """What a smallest schedule needs.  Reads are left out, because a final read can take the place of any of them."""

    faults: frozenset[str]
    writes: frozenset[str]
    steps: int

    def is_like(self, other: Shape) -> bool:
        fewer, more = sorted((self.steps, other.steps))
        has_similar_size = more <= SIZE_FACTOR * max(1, fewer)
        return self.faults == other.faults and self.writes == other.writes and has_similar_size


def shape_of(smallest: Plan) -> Shape:
    faults = frozenset(kind for kinds in fault_kinds(smallest).values() for kind in kinds)
    writes = frozenset(op.action for op in without_questions(smallest).operations if op.action not in QUESTIONS)
    return Shape(faults, writes, size(smallest))


class FailureSignature(NamedTuple):
    """`shape` is None unless shrinking has finished.  A run without an anomaly has no `symptom`."""

    symptom: Symptom | None
    has_place: bool = False
    shape: Shape | None = None

    @property
    def is_complete(self) -> bool:
        """Whether it can be compared.  An equal anomaly alone says little: many bugs lose a write under a kill."""
        return self.has_place or self.shape is not None

    def is_duplicate_of(self, other: FailureSignature) -> bool:
        if self.symptom != other.symptom:
            return False
        if self.has_place:
            return True
        return self.shape is not None and other.shape is not None and self.shape.is_like(other.shape)


def signature_of(plan: Plan, verdict: Verdict, *, is_smallest: bool) -> FailureSignature:
    """Return the signature of a failed run.  `is_smallest` says that shrinking has finished with this plan."""
    return FailureSignature(
        leading_symptom(verdict), bool(crash_places(verdict)), shape_of(plan) if is_smallest else None
    )


def leading_symptom(verdict: Verdict) -> Symptom | None:
    """Return the anomaly that a small plan shows best, with the cause of the run's first crash."""
    anomalies = targets(failing_anomalies(verdict), verdict)
    return Symptom(anomalies[0], next(iter(causes(verdict)), "")) if anomalies else None
