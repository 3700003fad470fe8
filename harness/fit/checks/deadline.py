"""Sets a plan's *deadline*: the time in which the nodes must converge after all faults have ended.

The deadline grows for three reasons: the subject file has a longer `deadline_s`, the load writes megabytes that must
spread, or programs may have cached a DNS answer from before a fault.  `plan_for` applies all three.

A bundled campaign gets `deadline_s` earlier, in `Fitting`.  A user's campaign gets it here, unless the campaign sets
its own deadline.

So a stored plan's deadline may be shorter than `deadline_s` for two reasons: its campaign wanted that, or the user has
raised `deadline_s` since the run.  A replay must wait longer only in the second case.  To tell the cases apart, each
plan records the `deadline_s` of its time in `subject_deadline_ns`.
"""

from __future__ import annotations

from msgspec.structs import replace

from faults.kinds.dns import Dns
from faults.kinds.kind import BaseFault
from faults.kinds.new_address import NewAddress
from harness.plan.bounds import Allowance, deadline_on
from harness.plan.limits import DEADLINE_S, SECOND
from harness.plan.observation import observation_named
from harness.plan.plan import Plan
from harness.subjects.subject import Subject

MEGABYTE = 1_000_000
SECONDS_PER_MEGABYTE = 4
"""The extra time per megabyte written.  A node that gets one 64 KB frame every 200 ms keeps this pace."""
ADDRESS_CACHED_S = 30
"""How long a program may cache a DNS answer.  This is the default of the JVM, which ignores a record's time to live."""
FAILURE_CACHED_S = 10
"""How long a program may cache a failed lookup, also by the JVM's default."""
DEADLINE_NS_MAX = int(DEADLINE_S.le or 0) * SECOND


def with_time_for_backlog(plan: Plan) -> Plan:
    """Return the plan with more time for large values to spread.

    A deadline that was computed in gossip rounds already includes that time.
    """
    bytes_written = sum(len(op.value) for op in plan.operations if isinstance(op.value, str))
    extra_s = bytes_written // MEGABYTE * SECONDS_PER_MEGABYTE
    if not extra_s or plan.deadline.rounds:
        return plan
    longer = with_deadline(plan, planned_deadline_ns(plan) + extra_s * SECOND)
    note = f"{extra_s} s more to converge, because the load writes {bytes_written / MEGABYTE:.1f} MB"
    return replace(longer, subject_deadline_ns=plan.subject_deadline_ns, fitted=(*plan.fitted, note))


def with_subjects_deadline(plan: Plan, subject: Subject) -> Plan:
    """Record the subject's `deadline_s` in a new plan, and apply it if the campaign has set no deadline."""
    if subject.file is None:
        return plan
    deadline_ns = subject_deadline_ns(subject)
    if not plan.cluster.deadline_ns and deadline_ns > planned_deadline_ns(plan):
        return with_deadline(plan, deadline_ns)
    return replace(plan, subject_deadline_ns=deadline_ns)


def with_deadline(plan: Plan, deadline_ns: int) -> Plan:
    """Return the plan with its deadline raised to `deadline_ns`, which is also recorded as the subject's deadline."""
    cluster = replace(plan.cluster, deadline_ns=deadline_ns)
    deadline = observation_named(plan.adapter).deadline(cluster, plan.core, plan.operations)
    # Never shorten the deadline.  A shrunk plan has fewer operations, so computing it again may give less time.
    if deadline.total_ns <= plan.deadline.total_ns:
        deadline = plan.deadline
    quiet = plan.quiet and replace(plan.quiet, for_ns=max(plan.quiet.for_ns, deadline.total_ns))
    return replace(plan, cluster=cluster, deadline=deadline, quiet=quiet, subject_deadline_ns=deadline_ns)


def subject_deadline_ns(subject: Subject) -> int:
    """Return the `deadline_s` of the subject file, in nanoseconds."""
    return int(subject.deadline_s * SECOND)


def planned_deadline_ns(plan: Plan) -> int:
    """Return the plan's deadline, without the extra time that a backend allows for real nodes."""
    return deadline_on(plan, Allowance()).total_ns


def with_time_for_caches(plan: Plan) -> Plan:
    """Return the plan with more time to recover, if it has faults whose effects a DNS cache can prolong."""
    extra_s = max((_cached_s(planned.fault) for planned in plan.faults), default=0)
    if not extra_s:
        return plan
    longer = with_deadline(plan, min(planned_deadline_ns(plan) + extra_s * SECOND, DEADLINE_NS_MAX))
    note = f"{extra_s} s more to recover, because programs may cache an answer of DNS for so long"
    return replace(longer, subject_deadline_ns=plan.subject_deadline_ns, fitted=(*plan.fitted, note))


def _cached_s(fault: BaseFault) -> int:
    """Return for how long a cached DNS answer can prolong this fault, or 0."""
    if isinstance(fault, NewAddress):
        return ADDRESS_CACHED_S
    return FAILURE_CACHED_S if isinstance(fault, Dns) else 0
