"""Lets a replay follow the advice that a run has given about a key of the subject file.

A plan notes the values that these keys had when it was made, so only a later change of the file changes a replay.  A
key that only says how long to wait, or what is claimed, is put into the stored plan.  `round_s` moves every operation
and fault, so only a new plan can have it.  `deadline.py` has the same for `deadline_s`.
"""

from __future__ import annotations

from msgspec.structs import replace

from harness.backends.registry import BACKENDS
from harness.fit.checks.claims import with_data_in_memory, with_spared_disks
from harness.plan.limits import SECOND
from harness.plan.plan import Plan, SubjectKeys
from harness.subjects.subject import Subject


def with_noted_keys(plan: Plan, subject: Subject) -> Plan:
    """Return the new plan with the subject's values.  The reference mesh has no file that could change."""
    if subject.file is None:
        return plan
    keys = SubjectKeys(timeout_s=subject.timeout_s, round_s=subject.round_s, durable=subject.durable)
    return replace(plan, subject_keys=keys)


def with_changed_keys(plan: Plan, subject: Subject, backend: str) -> tuple[Plan, list[str]]:
    """Return the plan to run in place of a stored one, and a sentence for each key that has changed."""
    noted = plan.subject_keys
    if noted is None:
        return plan, []
    sentences = []
    if noted.durable and not subject.durable:
        can_lose_power = not BACKENDS[backend].support(plan, subject)["kill-lose-unsynced"]
        plan = with_data_in_memory(with_spared_disks(plan, subject, can_lose_power=can_lose_power), subject)
        noted = replace(noted, durable=False)
        sentences.append(f"{subject.name} has durable = false now, so this run claims no durability")
    timeout_ns = int(subject.timeout_s * SECOND)
    if subject.timeout_s > noted.timeout_s and timeout_ns > plan.operation_timeout_ns:
        plan = replace(plan, operation_timeout_ns=timeout_ns)
        noted = replace(noted, timeout_s=subject.timeout_s)
        sentences.append(f"`timeout_s` of {subject.name} is {subject.timeout_s:g} s now, so the clients wait that long")
    if subject.round_s != noted.round_s:
        kept = "a stored plan keeps its times; run its campaign again to use that"
        sentences.append(f"`round_s` of {subject.name} has changed, but {kept}")
    return (plan if noted is plan.subject_keys else replace(plan, subject_keys=noted)), sentences
