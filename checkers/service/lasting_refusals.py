"""Finds the actions of a user's workload that the repeated load could not get served, because they were refused.

One history cannot tell a system that is rightly sold out from one that a fault has left read-only.  So the harness
makes a control run (`harness.run.extra_runs.control_run`), and tells the event CONTROL with the refusals at the end of
that run.

Cannot see: a system that wrongly refuses after some number of requests, also without faults.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import groupby
from typing import Any, NamedTuple

from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.history import Header, ObjectEntry
from checkers.service.absent_nodes import TRIES_MIN
from checkers.service.errors import errors_by_kind, is_error
from checkers.service.repeated_load import series_of

CONTROL = "control-run"


class LastingRefusal(NamedTuple):
    """The `tries` of one action on one object.  None of them has succeeded."""

    entry: ObjectEntry
    action: str
    tries: list[Operation]

    @property
    def summary(self) -> dict[str, Any]:
        """What two runs must share to have the same refusal.

        It has the last answer of each node, because "not the leader" alone is another state than that with "sold out".
        """
        last_tries = {op.node: op for op in self.tries}
        answers = sorted(errors_by_kind(list(last_tries.values())))
        return {"workload": self.entry.workload, "action": self.action, "answers": answers}


def is_users_action(header: Header, op: Operation) -> bool:
    """Whether the action is of a user's workload, and not in its `example`, which is possible at any time."""
    workload = next((entry.workload for entry in header.objects if entry.name == op.object), "")
    spare = (header.plan.get("recovery") or {}).get("spare_operations", {}).get(workload, ())
    return ":" in workload and any(action == op.action for action, _, _ in spare)


def is_users_refusal(header: Header, op: Operation) -> bool:
    return not op.ok and not is_error(op) and is_users_action(header, op)


def lasting_refusals(evidence: Evidence) -> list[LastingRefusal]:
    """Return the actions that were still refused when the harness gave up, after any help by an operator."""
    if evidence.crashes:
        return []
    helped = max((call.number for call in evidence.told("recover") if not call.data.get("error")), default=0)
    since_success: dict[tuple[str, str], list[Operation]] = {}
    for op in evidence.recovery:
        if not series_of(op) or op.number < helped:
            continue
        if op.ok:
            since_success.pop((op.object, op.action), None)
        else:
            since_success.setdefault((op.object, op.action), []).append(op)
    entries = {entry.name: entry for entry in evidence.header.objects}
    return [
        LastingRefusal(entries[name], action, tries)
        for (name, action), tries in since_success.items()
        if any(_was_given_up(evidence.header, list(series)) for _, series in groupby(tries, key=series_of))
    ]


def _was_given_up(header: Header, series: list[Operation]) -> bool:
    """Whether the harness has tried in vain.  If the workload allows the refusal, the first one ends the series."""
    if len(series) < TRIES_MIN or not is_users_refusal(header, series[-1]):
        return False
    has_waited = series[-1].end_ns - series[0].start_ns >= header.deadline.total_ns
    return has_waited or is_refused_repeatedly(header, series)


def is_refused_repeatedly(header: Header, requests: Sequence[Operation]) -> bool:
    """Whether the requests end with several refusals of a user's action."""
    return len(requests) >= TRIES_MIN and all(is_users_refusal(header, op) for op in requests[-TRIES_MIN:])


def is_rightful(evidence: Evidence, refusal: LastingRefusal) -> bool:
    """Whether the control run has ended with the same refusal.  A workload with `refusable` has decided that itself."""
    if refusal.entry.refusable:
        return False
    return any(refusal.summary in control.data.get("refusals", ()) for control in evidence.told(CONTROL))
