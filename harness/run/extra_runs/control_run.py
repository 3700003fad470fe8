"""Finds out whether a user's action is rightly refused at the end of a run, as a booking is when all seats are sold.

The *control run* sends the same load to a new cluster, without faults.  It begins only at the time when the refusals
had begun after the heal.  If the action succeeds there at first, and is refused in the same way at the end, then the
requests alone cause the refusal.  A system that a fault has broken serves in the control run, and a system that stops
at a certain time never serves in it.  `checkers.service.lasting_refusals` compares the two runs.

The same holds for an action that answers later than clients wait, as a long poll does when no other client is active.
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from checkers.evidence.evidence import Evidence
from checkers.service import recovery
from checkers.service.lasting_refusals import CONTROL, lasting_refusals
from checkers.verdict import Verdict
from harness.plan.plan import Plan
from harness.run.records.recorder import Recorder
from harness.support.activity import doing
from harness.support.errors import BadInput

CONTROL_SHOWS = "The load of another run, later and without faults."
"""The field `shows` of a control run's plan."""


def needs_control_run(plan: Plan, verdict: Verdict) -> bool:
    """Whether a control run could change the outcome.  It cannot if the run has found an unexpected bug."""
    if plan.shows == CONTROL_SHOWS or (verdict.validity == "invalid" and plan.expect.validity != "invalid"):
        return False
    return any(found.checker == recovery.NAME and found.validity == "unknown" for found in verdict.results)


def record_control_run(plan: Plan, recorder: Recorder, now: int, run: Callable[[Plan], Evidence]) -> bool:
    """Make a control run if a user's action is refused or late, and record how it ends.  Return whether it did."""
    evidence = Evidence(recorder.history)
    has_refusals = any(not refusal.entry.refusable for refusal in lasting_refusals(evidence))
    if not has_refusals and not recovery.late_users_actions(evidence):
        return False
    first_failures = {op.action: op.start_ns for op in reversed(evidence.recovery) if not op.ok}
    delay_ns = max(first_failures.values())
    try:
        with doing("repeating the load without faults"):
            control = run(_control_plan(plan, delay_ns))
    except BadInput:  # the judged run stands, and stays unknown
        return False
    refusals = [refusal.summary for refusal in lasting_refusals(control)]
    recorder.node(0, CONTROL, now, now, 0, {"refusals": refusals, "late": recovery.late_users_actions(control)})
    recorder.flush()
    return True


def _control_plan(plan: Plan, delay_ns: int) -> Plan:
    operations = tuple(replace(operation, at_ns=operation.at_ns + delay_ns) for operation in plan.operations)
    return replace(
        plan, shows=CONTROL_SHOWS, operations=operations, load_ns=plan.load_ns + delay_ns, faults=(), enough_ns=None
    )
