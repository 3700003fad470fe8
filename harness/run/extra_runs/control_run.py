"""Finds out whether a user's action is rightly refused at the end of a run, as a booking is when all seats are sold.

After the heal, the harness sends each action of the load again.  If one is refused for good, a fault may have broken
the subject, or the refusal may be correct.  The harness cannot know which, so the verdict is unknown.  `execute` then
makes a *control run*: the same load on a new cluster, without faults.  If the action first succeeds there and is
refused at the end in the same way, the requests alone cause the refusal.  A subject that a fault has broken would keep
serving in the control run.  `checkers.service.lasting_refusals` compares the two runs.

The load of the control run is delayed until the time at which the refusals began.  So a subject that stops working at a
fixed time never serves in the control run, and is not excused by it.

All this also applies to an action that answers later than clients wait, as a long poll does when no other client is
active.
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

CONTROL_RUN_DESCRIPTION = "The load of another run, later and without faults."
"""The description of a control run's plan, which plans keep in the field `shows`.

It also identifies a control run, so that it gets no control run of its own.
"""


def needs_control_run(plan: Plan, verdict: Verdict) -> bool:
    """Return whether the recovery checker could not decide, and a control run could still change the outcome."""
    is_control_run = plan.shows == CONTROL_RUN_DESCRIPTION
    has_unexpected_bug = verdict.validity == "invalid" and plan.expect.validity != "invalid"
    if is_control_run or has_unexpected_bug:
        return False
    return any(result.checker == recovery.NAME and result.validity == "unknown" for result in verdict.results)


def record_control_run(plan: Plan, recorder: Recorder, now: int, run: Callable[[Plan], Evidence]) -> bool:
    """Make a control run if a user's action was refused or late, and append its result to the original history.

    `run` runs a plan on a new cluster.  Return whether a result was recorded.
    """
    evidence = Evidence(recorder.history)
    # A workload that lists its `refusable` actions has already said which refusals are correct, and needs no such run.
    has_refusals = any(not refusal.entry.refusable for refusal in lasting_refusals(evidence))
    # An action of a user's workload is late if it has answered, but only after the clients' timeout.
    if not has_refusals and not recovery.late_users_actions(evidence):
        return False
    # In reverse order, the earliest failure of each action is the one that stays in the dict.
    first_failures = {op.action: op.start_ns for op in reversed(evidence.recovery) if not op.ok}
    delay_ns = max(first_failures.values())
    try:
        with doing("rerunning the load without faults"):
            control = run(_control_plan(plan, delay_ns))
    except BadInput:  # the original run keeps its unknown verdict
        return False
    refusals = [refusal.summary for refusal in lasting_refusals(control)]
    recorder.node(0, CONTROL, now, now, 0, {"refusals": refusals, "late": recovery.late_users_actions(control)})
    recorder.flush()
    return True


def _control_plan(plan: Plan, delay_ns: int) -> Plan:
    """Return `plan` without its faults, and with all operations delayed by `delay_ns`."""
    operations = tuple(replace(operation, at_ns=operation.at_ns + delay_ns) for operation in plan.operations)
    return replace(
        plan,
        shows=CONTROL_RUN_DESCRIPTION,
        operations=operations,
        load_ns=plan.load_ns + delay_ns,
        faults=(),
        enough_ns=None,  # never end the load early
    )
