"""Replaces an `http-error` by the hits that it has had in a run, so that the shrinker can delete each of them.

A call moves a little when other steps are deleted.  So a step begins halfway between the call before and its own.  It
ends where the route's next step begins, because a step that has lost its call must not take that of the next one.
Equal hits in a row are one step, whose number of calls shrinks.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import groupby, pairwise
from operator import itemgetter

from checkers.history import History, NodeEvent
from faults.kinds.http_error import HttpError
from faults.middlebox.http_choice import HIT, HITS_TOLD_MAX
from faults.planned import At, PlannedFault
from harness.run.records.log import load_start_of


def stands_for_hits(planned: PlannedFault) -> bool:
    return isinstance(planned.fault, HttpError) and not planned.fault.is_one_step


def as_steps(planned: PlannedFault, history: History) -> Iterator[PlannedFault]:
    """Any other fault stays as it is, and so does one with more hits than the history has."""
    if not stands_for_hits(planned):
        yield planned
        return
    told = (event for event in history.events if isinstance(event, NodeEvent) and event.name == HIT)
    hits = [event for event in told if event.data["fault"] == planned.id]
    if len(hits) >= HITS_TOLD_MAX:
        yield planned
        return
    hits.sort(key=_call_of)  # the sort is stable, so each call's hits keep the order of their times
    rows = [list(row) for _, row in groupby(hits, key=lambda hit: (_call_of(hit), hit.data["gets"]))]
    load_start_ns = load_start_of(history)
    steps = []
    for number, (row, next_row) in enumerate(pairwise([*rows, []])):
        caller, server, route = _call_of(row[0])
        fault = HttpError(links=((caller, server),), errors=(row[0].data["gets"],), route=route, calls=len(row))
        start_ns = max(load_start_ns, _start_before(row[0]))
        duration_ns = None
        if next_row and _call_of(next_row[0]) == _call_of(row[0]):
            duration_ns = max(row[-1].t + 1, _start_before(next_row[0])) - start_ns
        step = PlannedFault(
            id=f"{planned.id}/{number}",
            fault=fault,
            start=At(start_ns - load_start_ns),
            duration_ns=duration_ns,
            required=False,
            what=fault.describe(""),
        )
        steps.append((start_ns, step))
    yield from (step for _, step in sorted(steps, key=itemgetter(0)))


def _start_before(hit: NodeEvent) -> int:
    return hit.t - max(1, int(hit.data["quiet_ns"]) // 2)


def _call_of(hit: NodeEvent) -> tuple[int, int, str]:
    return hit.node, hit.data["server"], hit.data["route"]
