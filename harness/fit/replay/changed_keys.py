"""Applies later changes of the subject file to a stored plan that is replayed.

A failed run may advise the user to raise `timeout_s`, or to set `durable = false`.  The user then replays the run, and
expects the change to take effect.  So each new plan records the values of these keys (`with_recorded_keys`), and a
replay compares them with the current file (`with_changed_keys`).  If the file is unchanged, so is the replay.

`timeout_s` and `durable` only say how long to wait and what is claimed, so a stored plan can adopt them.  `round_s`,
the time in which the subject replaces a leader, scales the time of every operation and fault.  A change of it needs a
new plan, so a replay only prints that advice.  `harness.fit.checks.deadline` handles `deadline_s` like `timeout_s`.
"""

from __future__ import annotations

from msgspec.structs import replace

from harness.backends.registry import BACKENDS
from harness.fit.checks.claims import with_data_in_memory, with_spared_disks
from harness.plan.limits import SECOND
from harness.plan.plan import Plan, SubjectKeys
from harness.subjects.subject import Subject


def with_recorded_keys(plan: Plan, subject: Subject) -> Plan:
    """Return a new plan with the subject's current values recorded.  The reference mesh has no file to record."""
    if subject.file is None:
        return plan
    keys = SubjectKeys(timeout_s=subject.timeout_s, round_s=subject.round_s, durable=subject.durable)
    return replace(plan, subject_keys=keys)


def with_changed_keys(plan: Plan, subject: Subject, backend: str) -> tuple[Plan, list[str]]:
    """Return the plan to run in place of a stored one, and a message for each key that has changed."""
    recorded = plan.subject_keys
    if recorded is None:  # as in a plan of the reference mesh
        return plan, []
    messages = []
    if recorded.durable and not subject.durable:
        can_lose_power = not BACKENDS[backend].support(plan, subject)["kill-lose-unsynced"]
        plan = with_spared_disks(plan, subject, can_lose_power=can_lose_power)
        plan = with_data_in_memory(plan, subject)
        recorded = replace(recorded, durable=False)
        messages.append(f"{subject.name} has durable = false now, so this run claims no durability")
    timeout_ns = int(subject.timeout_s * SECOND)
    if subject.timeout_s > recorded.timeout_s and timeout_ns > plan.operation_timeout_ns:
        plan = replace(plan, operation_timeout_ns=timeout_ns)
        recorded = replace(recorded, timeout_s=subject.timeout_s)
        messages.append(f"`timeout_s` of {subject.name} is {subject.timeout_s:g} s now, so the clients wait that long")
    if subject.round_s != recorded.round_s:
        advice = "a stored plan keeps its times; run its campaign again to use that"
        messages.append(f"`round_s` of {subject.name} has changed, but {advice}")
    if recorded is not plan.subject_keys:
        plan = replace(plan, subject_keys=recorded)
    return plan, messages
