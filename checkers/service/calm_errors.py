"""Finds the errors that no fault explains: exceptions and timeouts before the first fault.  A refusal is no error.

A node may still be starting.  So its errors do not count until it has first answered that action, unless it never does.
Nothing counts on a network that is slow or lossy throughout.
"""

from __future__ import annotations

from collections.abc import Iterator

from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import FOREVER
from checkers.history import Header
from checkers.old_histories import allows_any_exception
from checkers.service.commands import TYPE as TEST_COMMANDS
from checkers.service.errors import ERRORS_MIN, LARGE_SHARE, frequent_errors, is_error
from checkers.service.lateness import TIME_OUTS

SLOW_MS = 50.0


def calm_requests(evidence: Evidence) -> list[Operation]:
    """Return the requests of the load that a correct system answers, or refuses."""
    network = evidence.header.network
    if network.loss or network.latency_ms >= SLOW_MS:
        return []
    first_fault = next((number for number, _ in evidence.faults), FOREVER)
    names = {entry.name for entry in evidence.header.objects if entry.type != TEST_COMMANDS}
    calm = [op for op in evidence.operations if op.completed_at < first_fault and op.object in names]
    calm = [op for op in calm if op.invoke.by_client]
    if not any(map(is_error, calm)):
        return calm
    first_answers: dict[tuple[int, str], int] = {}
    for op in (*evidence.operations, *evidence.recovery):
        if not is_error(op):
            first_answers.setdefault((op.node, op.action), op.invoked_at)
    return [op for op in calm if op.invoked_at >= first_answers.get((op.node, op.action), 0)]


def plan_allows_errors(header: Header) -> bool:
    """Whether the adapter of this run could raise any exception in place of a refusal."""
    has_file = header.subject is not None and bool(header.subject.file)
    return has_file and allows_any_exception(header.plan)


def too_many_errors(calm: list[Operation]) -> Iterator[str]:
    """Yield a message if a large share of all requests has ended in errors, or else of those with one action."""
    by_action: dict[str, list[Operation]] = {}
    for op in calm:
        by_action.setdefault(op.action, []).append(op)
    groups = {"requests": calm, **{f"requests to {action}": requests for action, requests in by_action.items()}}
    for name, requests in groups.items():
        errors = [op for op in requests if is_error(op)]
        if len(errors) >= ERRORS_MIN and len(errors) >= LARGE_SHARE * len(requests):
            share = f"without any fault, {len(errors)} of {len(requests)} {name} ended in errors"
            yield f"{share}: {frequent_errors(errors)}. {_advice(errors)}"
            return


def _advice(errors: list[Operation]) -> str:
    if 2 * sum(op.complete.error in TIME_OUTS for op in errors) > len(errors):
        return "If the system is that slow by design, raise timeout_s in the subject file"
    return "If such a request rightly has no effect, as after a conflict or on a follower, refuse it: raise Refused"
