"""Decides whether two failed runs are duplicates, so that a sweep and the report show each bug once.

Failures are compared by their `FailureSignature`, which has two parts:

    symptom  the run's main anomaly, such as "durability/lost-write", with the cause if a node crashed
    shape    the kinds of faults, the kinds of writes and the size of the run's smallest schedule (its shrunk plan)

Two failures are duplicates if they have the same symptom, and either that symptom names a place in the code, or their
shapes are similar.  For example, two crashes at `log.py:17` are duplicates, whatever their faults.  Two lost writes are
no duplicates if one needs a kill and the other a partition.

Similarity only groups the output, because two bugs can have one signature, and one bug can have several.  So a failure
is dismissed as fixed or accepted only after a rerun, which `known_bugs.accepted` or `known_bugs.replay_stored` makes.
"""

from __future__ import annotations

import re
from typing import NamedTuple

import msgspec

from checkers.evidence.operations import QUESTIONS
from checkers.service import commands, crashes
from checkers.verdict import DIRECTION, Anomaly, Verdict
from harness.explain.leaders import without_questions
from harness.explain.render import LOST_WRITE, causes, failing_anomalies
from harness.explain.schedule import size, targets
from harness.fit.fit import fault_kinds
from harness.plan.plan import Plan
from harness.shrink.target import directions

SIZE_FACTOR = 3
"""The maximum ratio between the sizes of two similar schedules.

A bug that needs 65 writes is not the bug that needs a single write.  But shrinking often leaves a few needless steps.
"""
ON_SOME_NODES = "on some nodes"
"""The cause of a lost write that some nodes still have."""
_SOURCE_LINE = re.compile(r"\S+:\d+")
"""Matches a file with a line number, such as "log.py:17"."""


class Symptom(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """An anomaly such as "crashes/node-crashed", and the `cause` that tells it from other anomalies of that name.

    Most anomalies have no cause.  These have one:

    - A crash.  Its cause includes the deepest frame of the user's code, if the crash names one.
    - A number outside of its range.  Its cause is "too high" or "too low".
    - A missed budget.  Its cause is the budget's name.
    - A lost write that another node still has.  Its cause is ON_SOME_NODES, because a write that was not replicated
      is a different bug from the loss of all copies.
    """

    anomaly: str
    cause: str = ""

    @property
    def has_line(self) -> bool:
        """Whether the cause names a line of code.  Any edit of that file may change such a cause."""
        return bool(_SOURCE_LINE.search(self.cause))

    def may_have_moved_to(self, other: Symptom) -> bool:
        """Return whether `other` differs at most in the file, the function and the line of its cause."""
        return self.anomaly == other.anomaly and _without_place(self.cause) == _without_place(other.cause)

    def __str__(self) -> str:
        return f"{self.anomaly} ({self.cause})" if self.cause else self.anomaly


def _without_place(cause: str) -> str:
    """Return the cause without its place in the code.  For example, "KeyError apply log.py:17" becomes "KeyError"."""
    words = cause.split()
    if words and _SOURCE_LINE.fullmatch(words[-1]):
        return words[0]
    return " ".join(word for word in words if not _SOURCE_LINE.fullmatch(word))


def symptoms_of(plan: Plan, verdict: Verdict) -> list[Symptom]:
    """Return the distinct symptoms of a run that its campaign does not allow, with the main anomaly first."""
    symptoms = [
        Symptom(f"{result.checker}/{anomaly.name}", _cause_of(anomaly, plan))
        for result in verdict.results
        for anomaly in result.anomalies
        if anomaly.name not in plan.expect.allowed
    ]
    ranked_anomalies = targets(failing_anomalies(verdict), verdict)
    return sorted(dict.fromkeys(symptoms), key=lambda symptom: ranked_anomalies.index(symptom.anomaly))


def _cause_of(anomaly: Anomaly, plan: Plan) -> str:
    """Return the `Symptom.cause` of an anomaly, or "" if it has none."""
    if anomaly.name == LOST_WRITE and 0 < len(anomaly.data.get("nodes", ())) < len(plan.core):
        return ON_SOME_NODES
    if cause := anomaly.data.get("cause") or anomaly.data.get(DIRECTION):
        return str(cause)
    budget = anomaly.data.get("budget")
    return budget if isinstance(budget, str) else ""


def crash_places(verdict: Verdict) -> dict[str, str]:
    """Return the causes that name a place in the code, each mapped to its anomaly, such as "crashes/node-crashed".

    A failed assertion or invariant always names a place.  A crash and a failed test command name one only if their
    cause has a line of code: "signal SIGSEGV", or the name of a command, fits any bug.
    """
    main_causes = causes(verdict)
    places = {}
    for result in verdict.results:
        for anomaly in result.anomalies:
            cause = str(anomaly.data.get("cause"))
            needs_line = result.checker in (crashes.NAME, commands.NAME)
            names_place = not needs_line or bool(_SOURCE_LINE.search(cause))
            if cause in main_causes and names_place:
                places[cause] = f"{result.checker}/{anomaly.name}"
    return places


class Shape(NamedTuple):
    """A summary of a smallest schedule: its kinds of faults, its writing actions, and its number of steps.

    A step is an operation or a fault.  The actions leave out reads, because a final read can replace any other read.
    """

    faults: frozenset[str]
    writes: frozenset[str]
    steps: int

    def is_similar_to(self, other: Shape) -> bool:
        """Return whether both have the same faults and writes, and their sizes differ by at most SIZE_FACTOR."""
        fewer, more = sorted((self.steps, other.steps))
        has_similar_size = more <= SIZE_FACTOR * max(1, fewer)
        return self.faults == other.faults and self.writes == other.writes and has_similar_size


def _shape_of(smallest: Plan) -> Shape:
    """Return the shape of a shrunk plan.  "Questions" are requests that change nothing, and so are not writes."""
    faults = frozenset(kind for kinds in fault_kinds(smallest).values() for kind in kinds)
    writes = frozenset(op.action for op in without_questions(smallest).operations if op.action not in QUESTIONS)
    return Shape(faults, writes, size(smallest))


class FailureSignature(NamedTuple):
    """The facts by which two failures are compared."""

    symptom: Symptom | None
    """The main symptom, or None for a run without an anomaly, such as one with an unknown verdict."""
    has_place: bool = False
    """Whether a cause of the run names a place in the code."""
    shape: Shape | None = None
    """None unless shrinking has finished."""

    @property
    def is_complete(self) -> bool:
        """Whether it has enough to find duplicates.  The anomaly is not enough: many bugs lose a write under a kill."""
        return self.has_place or self.shape is not None

    def is_duplicate_of(self, other: FailureSignature) -> bool:
        """Return whether the two failures are probably one bug.  An incomplete signature duplicates nothing."""
        if self.symptom != other.symptom:
            return False
        if self.has_place:
            return True
        return self.shape is not None and other.shape is not None and self.shape.is_similar_to(other.shape)


def signature_of(plan: Plan, verdict: Verdict, *, is_smallest: bool) -> FailureSignature:
    """Return the signature of a failed run.  `is_smallest` says that `plan` is the result of a finished shrink."""
    shape = _shape_of(plan) if is_smallest else None
    return FailureSignature(_main_symptom(verdict), has_place=bool(crash_places(verdict)), shape=shape)


def _main_symptom(verdict: Verdict) -> Symptom | None:
    """Return the anomaly that a small plan shows best, with the cause of the run's first crash."""
    ranked_anomalies = targets(failing_anomalies(verdict), verdict)
    if not ranked_anomalies:
        return None
    name = ranked_anomalies[0]
    return Symptom(name, next(iter([*causes(verdict), *directions(verdict, name)]), ""))
