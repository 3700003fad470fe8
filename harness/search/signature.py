"""When two failures are one.  Two things can show that:

- Both are crashes at the same place.  A failed assertion or invariant of the subject has a place, too.
- Shrinking has finished for both, and the two smallest schedules have the same shape.

An equal anomaly shows nothing, and neither do the faults of a run that was not shrunk to the end: many bugs lose a
write under a kill.  Even two bugs can have one shape, and one bug can have several.

Two crashes are at the same place if their headlines differ only in numbers, addresses, paths and quoted values.
"""

from __future__ import annotations

from typing import NamedTuple

from msgspec.structs import replace

from checkers.evidence.operations import QUESTIONS
from checkers.service import commands
from checkers.service.crashes import STORM
from checkers.verdict import Verdict
from harness.explain.leaders import without_questions
from harness.explain.render import causes
from harness.explain.schedule import size
from harness.fit.fit import fault_kinds
from harness.plan.plan import Plan

SIZE_FACTOR = 3
"""A bug that needs 65 writes is not the one that needs a single write.  But a few steps often stay by chance."""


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


def only_steps_of(shape: Shape, plan: Plan) -> Plan:
    """Return the plan without the kinds of faults and writes that `shape` lacks."""
    kinds = fault_kinds(plan)
    faults = tuple(fault for fault in plan.faults if shape.faults.issuperset(kinds[fault.id]))
    operations = tuple(op for op in without_questions(plan).operations if op.action in {*QUESTIONS, *shape.writes})
    return replace(plan, faults=faults, operations=operations)


def crash_places(verdict: Verdict) -> dict[str, str]:
    """Return the places of a run's crashes, each with its anomaly, such as "crashes/node-crashed".

    A failed test command and a storm have a cause, too.  But it names only the command, or the sort of events.
    """
    leading_causes = causes(verdict)
    return {
        str(anomaly.data["cause"]): f"{result.checker}/{anomaly.name}"
        for result in verdict.results
        for anomaly in result.anomalies
        if anomaly.data.get("cause") in leading_causes and result.checker != commands.NAME and anomaly.name != STORM
    }
