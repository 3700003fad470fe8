"""The reasons why a plan cannot run in containers on this machine."""

from __future__ import annotations

from functools import cache
from itertools import combinations

from faults.kinds import kind_of
from faults.kinds.cut import Cut
from faults.kinds.disconnect import Disconnect
from faults.planned import At, PlannedFault, capabilities_needed
from harness.backends.docker.engine import (
    LIAR_IMAGE,
    NODE_IMAGE,
    RELAY_IMAGE,
    connect,
    problem_here,
)
from harness.backends.docker.filter import try_filter
from harness.plan.claim import may_kill
from harness.plan.plan import Plan, fault_nodes, strategy_seats
from harness.subjects.subject import Subject
from harness.support.errors import BadInput

CAPABILITIES = ("disconnect", "filter")
SETTLE_NS = 1_500_000_000
"""Faults on containers take at most this long to begin or to end."""


def missing_here(plan: Plan, subject: Subject) -> list[str]:
    """Return what this machine lacks for the plan, with how to get it.

    Raises BadInput if the subject names an image that is missing.
    """
    liars = (LIAR_IMAGE,) if strategy_seats(plan) else ()
    ours = () if subject.image else (NODE_IMAGE,)
    problem = problem_here((*ours, RELAY_IMAGE, *liars))
    if problem is not None:
        return [f"containers ({problem})"]
    problem = problem_here((subject.image,)) if subject.image else None
    if problem is not None:  # the user named this image, so this is wrong input
        raise BadInput(subject.source, "image", problem)
    if any("filter" in capabilities_needed(one) for one in plan.faults):
        problem = filter_problem_here()
    return [f"packet filter ({problem})"] if problem is not None else []


def overlaps(plan: Plan) -> list[str]:
    """Return a text for each pair of planned faults that overlap on one container but exclude each other.

    For example, a kill excludes a packet filter cut, because a restart of the container removes the filter's rules.
    """
    alone: list[tuple[str, PlannedFault, set[int]]] = []
    for one in plan.faults:
        filters = isinstance(one.fault, Cut) and one.fault.by == "filter"
        if filters or may_kill(one) or isinstance(one.fault, Disconnect):
            alone.append((kind_of(one.fault), one, set(fault_nodes(one))))
    found = []
    for (name, one, nodes), (other_name, other, others) in combinations(alone, 2):
        both_cut = isinstance(one.fault, Cut) and isinstance(other.fault, Cut)
        both_stop = may_kill(one) and may_kill(other)
        if nodes & others and not both_cut and not both_stop and _overlap(one, other):
            found.append(f"{name} and {other_name} of node {min(nodes & others)} at one time")
    return found


def _overlap(one: PlannedFault, other: PlannedFault) -> bool:
    """Return whether both faults may be in force at the same time.  This is assumed if one of them has a trigger."""
    if not isinstance(one.start, At) or not isinstance(other.start, At):
        return True
    first, second = sorted((one, other), key=lambda fault: fault.start.at_ns)  # type: ignore[union-attr]
    assert isinstance(first.start, At) and isinstance(second.start, At)
    end = None if first.duration_ns is None else first.start.at_ns + first.duration_ns + SETTLE_NS
    return end is None or second.start.at_ns < end


@cache
def filter_problem_here() -> str | None:
    """Return one line if packet filter rules cannot be set in containers here, else None.

    This is tried only once in a process.
    """
    client = connect()
    try:
        return try_filter(client)
    finally:
        client.close()
