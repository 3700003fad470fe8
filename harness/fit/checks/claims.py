"""Sets the checks of a compiled plan, and their options, to what the subject claims.

The *subject* is the system under test, and its subject file states its guarantees, or *claims*.  A *plan* lists the
operations, faults and checks of one run.

Each `with_...` function is one independent step: it reads a key of the subject file or a trait of the subject's kind,
and returns the changed plan.  For example, `consistency = "serializable"` in the subject file becomes the option
`consistency` of the checker `transactions`.  An option that the campaign sets itself always wins (`_with_defaults`).

`harness.fit.fit` calls the steps in a fixed order, for bundled campaigns and for a user's.  `harness.api.script` uses
some of them for tests that are written in Python.

Several steps set options of the checker `exposure`, which makes a run unknown if it has tested too little: if too few
requests succeeded, or a required fault had no effect.  The *node contract* (`kind.contract`) is the set of promises
that a subject makes if it was written for this harness.
"""

from __future__ import annotations

from collections import Counter
from math import ceil
from operator import attrgetter
from typing import Any

from msgspec.structs import replace

from checkers.cost import ticks
from checkers.effects import effects_of
from checkers.history import CheckEntry
from checkers.queue import job_effects
from checkers.queue import runs as queue
from checkers.service import invariants
from checkers.values import later_writes
from faults.descriptions import redescribed
from faults.kinds import acts_like
from faults.kinds.custom import Custom
from faults.kinds.disk import Disk, DiskSpec
from faults.kinds.kill import POWER_LOSSES, Kill
from faults.kinds.kind import BaseFault
from faults.kinds.reactive import ReactiveSpec
from faults.kinds.skew import Skew
from faults.kinds.slow_disk import SlowDiskSpec
from faults.planned import PlannedFault, Trigger
from faults.roles import loaded
from faults.streams import stream
from harness.plan.campaign import Campaign
from harness.plan.custom import workload_named, workload_of
from harness.plan.load import RETRIES
from harness.plan.members import CHECK, MEMBERS, asks_members, plan_members
from harness.plan.plan import Plan, byzantine_seats, nodes_under
from harness.plan.workloads.workload import Workload
from harness.subjects.subject import Subject
from harness.subjects.tick_budgets import check_options

CHECKERS_BY_KEY = {"consistency": ("transactions",), "repeats": (queue.NAME, job_effects.NAME)}
"""Keys of the subject file, each with the checkers that take it as an option of the same name."""


def with_faults_that_may_miss(plan: Plan, campaign: Campaign, subject: Subject) -> Plan:
    """Tell the checker `exposure` which required faults may have no effect on a correct subject.

    A fault on an idle link or disk has no effect.  Which links and disks are busy depends on which node leads, and on
    the roles: a store that is partitioned from its only client writes nothing.  Outside the node contract, any disk
    may be idle, as that of a shard whose keys get no writes.  A fault that waits for a write to it then never starts.
    """
    if subject.kind.budgets:  # the reference mesh, for which the campaign was written
        return plan
    has_unequal_nodes = subject.needs_majority or len(plan.roles) > 1
    disks_may_be_idle = not subject.kind.contract
    tables_that_may_miss = set()
    for index, spec in enumerate(campaign.faults):
        is_reactive = isinstance(spec, ReactiveSpec)
        has_drawn_targets = is_reactive or getattr(spec, "shape", None) or getattr(spec, "pick", None)
        may_be_idle = has_unequal_nodes or (disks_may_be_idle and isinstance(spec, DiskSpec | SlowDiskSpec))
        if effects_of(acts_like(spec)).may_miss and (may_be_idle or has_drawn_targets):
            tables_that_may_miss.add(str(index))
    fault_ids = []
    for fault in plan.faults:
        may_miss = _table_index(fault.id) in tables_that_may_miss or (disks_may_be_idle and _awaits_write(fault))
        if fault.required and may_miss:
            fault_ids.append(fault.id)
    return _with_defaults(plan, "exposure", drawn=fault_ids) if fault_ids else plan


def _awaits_write(fault: PlannedFault) -> bool:
    return isinstance(fault.start, Trigger) and fault.start.after == "persist"


def _table_index(fault_id: str) -> str:
    """Return the index of the `[[faults]]` table that a fault comes from, such as "3" for "slow-disk-3.1"."""
    return fault_id.rpartition("-")[2].partition(".")[0]


def with_membership(plan: Plan, subject: Subject, *, interval_ns: int) -> Plan:
    """Add or remove the requests that ask the nodes for their membership lists.

    A subject that does not offer `members` is never asked.  An adapter that offers them is asked every `interval_ns` in
    every campaign, and any other subject in the campaign `opening-partition`, which tests the claim `membership`.  The
    plan then gets the checker for the answers.
    """
    campaign_asks = asks_members(plan.checks)
    if MEMBERS not in subject.offers:
        if not campaign_asks:
            return plan
        others = (op for op in plan.operations if op.object or op.action != MEMBERS)
        return replace(plan, operations=tuple(others))
    is_asked = subject.kind.has_adapter or plan.campaign == "opening-partition"
    if is_asked and not campaign_asks:
        byzantine = byzantine_seats(plan)
        correct = loaded(plan.roles, [node for node in range(plan.cluster.nodes) if node not in byzantine])
        first_id = max((op.id for op in plan.operations), default=-1) + 1
        requests = plan_members(correct, interval_ns=interval_ns, load_ns=plan.load_ns, first_id=first_id)
        operations = sorted([*plan.operations, *requests], key=attrgetter("at_ns", "id"))
        plan = replace(plan, operations=tuple(operations), checks=(*plan.checks, CheckEntry(CHECK)))
    return _with_defaults(plan, CHECK, within_s=subject.members_s) if subject.members_s else plan


def with_invariants(plan: Plan, subject: Subject) -> Plan:
    """Add the subject's invariants and their checker.

    A failed invariant ends the run.  So a campaign that expects other anomalies gets no invariants: its run might end
    before those anomalies occur.
    """
    if not subject.invariants:
        return plan
    if plan.expect.anomalies and invariants.FAILED not in plan.expect.allowed:
        return replace(plan, fitted=(*plan.fitted, "no invariants: the campaign expects other anomalies"))
    checks = plan.checks
    if not any(check.name == invariants.NAME for check in checks):
        checks = (CheckEntry(invariants.NAME), *checks)
    return replace(plan, invariants=subject.invariants, checks=checks)


def with_durable_keys(plan: Plan, subject: Subject) -> Plan:
    """Tell the checkers if the subject claims that *owned* keys, which belong to one node, survive its restart."""
    if not subject.owned_keys.durable:
        return plan
    for workload in map(workload_of, plan.objects):
        if workload.owned and isinstance(workload.checker, str):
            plan = _with_defaults(plan, workload.checker, durable=True)
    return plan


def with_claims(plan: Plan, subject: Subject) -> Plan:
    """Pass the subject's claims on consistency, redelivery, resent jobs, fresh reads and timestamps to the checkers."""
    for key, checkers in CHECKERS_BY_KEY.items():
        if claimed := getattr(subject, key):
            for checker in checkers:
                plan = _with_defaults(plan, checker, **{key: claimed})
    if "resends" in subject.tolerates:
        plan = _with_defaults(plan, job_effects.NAME, resends=True)
    if any(check.name == job_effects.NAME and check.options.get("resends") for check in plan.checks):
        plan = _with_prompt_resends(plan)
    if subject.claims_fresh_reads:
        plan = _with_defaults(plan, "set_full", fresh_reads=True)
        plan = _with_defaults(plan, "counter", fresh_reads=True)
    return _with_later_writes(plan, subject)


def with_tick_budgets(plan: Plan, subject: Subject) -> Plan:
    """Give the checker `ticks` the budgets in the subject file, unless the campaign sets its own."""
    campaign_options = next((check.options for check in plan.checks if check.name == ticks.NAME), {})
    if subject.ticks is None or not {"budget", "floor"}.isdisjoint(campaign_options):
        return plan
    return _with_defaults(plan, ticks.NAME, **check_options(subject.ticks))


def _with_later_writes(plan: Plan, subject: Subject) -> Plan:
    """Add the checker that a later write wins over an earlier one, if the subject offers timestamps.

    Only such a subject claims to order writes by real time.  A correct Lamport clock would violate that order.
    """
    if later_writes.OFFER not in subject.offers or any(check.name == later_writes.NAME for check in plan.checks):
        return plan
    if not any(entry.type in later_writes.JUDGED for entry in plan.objects):
        return plan
    return replace(plan, checks=(*plan.checks, CheckEntry(later_writes.NAME)))


def _with_prompt_resends(plan: Plan) -> Plan:
    """Let some clients resubmit a job as soon as its outcome is unknown, so that the two requests can race."""
    random = stream(plan.seed, "resends")
    queues = {entry.name for entry in plan.objects if job_effects.NAME in (entry.workload, entry.checker)}
    nodes = sorted({op.node for op in plan.operations if op.object in queues})
    operations = list(plan.operations)
    for index, op in enumerate(operations):
        if op.object in queues and op.action == job_effects.SUBMIT and random.random() < RETRIES:
            operations[index] = replace(op, again=random.choice(nodes))
    return replace(plan, operations=tuple(operations))


def with_spared_disks(plan: Plan, subject: Subject, *, can_lose_power: bool) -> Plan:
    """Return the plan in which a power loss takes nothing from the disk, for a subject that claims no durability.

    The subject still meets the other effects of a power loss: silent connections and a reset clock.  If the backend
    cannot do those (`can_lose_power` is false), a plain kill replaces the power loss.
    """
    faults, notes = list(plan.faults), set()
    for index, planned in enumerate(faults):
        if not (isinstance(planned.fault, Kill) and planned.fault.disk in POWER_LOSSES):
            continue
        if can_lose_power:
            kill = replace(planned.fault, disk="lose-unsynced")
            notes.add(f"a power loss spares the disk: {subject.name} claims no durability")
        else:
            kill = replace(planned.fault, disk="keep")
            notes.add(f"a kill instead of a power loss: {subject.name} claims no durability")
        faults[index] = redescribed(replace(planned, fault=kill), plan.roles)
    return replace(plan, faults=tuple(faults), fitted=(*plan.fitted, *notes), spares_disks=True)


def with_data_in_memory(plan: Plan, subject: Subject) -> Plan:
    """If the subject says `durable = false`, tell the checkers whose data a kill may destroy.

    A node may keep the writes that it acknowledges on another node, as a front end or a sharded cache does.  So any
    kill may lose any write ("cluster"), unless each node is known to hold its own writes ("node").
    """
    if subject.durable:
        return plan
    types = [entry.workload or entry.type for entry in plan.objects] or subject.types
    owned = all(workload_named(name).owned for name in types)
    nodes_hold_own_writes = owned or subject.survives_wipes(types)
    return replace(plan, kill_loses="node" if nodes_hold_own_writes else "cluster")


def with_stops_under_skew(plan: Plan, subject: Subject) -> Plan:
    """Allow the nodes of an adapter to exit under clock skew, unless the subject file claims to tolerate skew."""
    if not subject.kind.has_adapter or "clock" in subject.offers or "skew" in subject.tolerates:
        return plan
    # In an open plan, a test in Python adds faults during the run, so any fault may come.
    may_skew = plan.is_open or any(_may_skew(planned.fault) for planned in plan.faults)
    return replace(plan, may_stop_under_skew=may_skew)


def _may_skew(fault: BaseFault) -> bool:
    """Return whether the fault may change a clock.  A user's own fault may do anything."""
    return isinstance(fault, Custom) or any(capability in Skew.capabilities() for capability in fault.needs())


def with_server_checks(plan: Plan) -> Plan:
    """Adapt the checks to a server with an adapter.

    The harness acts as the server's operator, and restarts a node that exits after a disk error.  The server's clients
    may connect to any node, so a value may rightly cross a partition.
    """
    if plan.recovery:
        plan = replace(plan, recovery=replace(plan.recovery, operator=True))
    if nodes_under(Disk, plan.faults):
        plan = replace(plan, machines=replace(plan.machines, restart_after_disk_errors=True))
    return _with_defaults(plan, "exposure", clients_dial=True)


def with_min_answers(plan: Plan) -> Plan:
    """Demand enough successful requests for a verdict, from a program that was not written for this harness.

    Such a program is costly to run, so the plan also polls it less often while it waits for convergence.
    """
    if plan.recovery:
        plan = replace(plan, recovery=replace(plan.recovery, slower_polls=True))
    return _with_defaults(plan, "exposure", **_min_answers(plan))


def _min_answers(plan: Plan) -> dict[str, int]:
    """Return `reads_min` and `writes_min`: each workload's `answered_percent` of its planned reads and writes."""
    workloads = {entry.name: workload_of(entry) for entry in plan.objects}
    membership_workload = Workload(reads=(MEMBERS,))
    percent_sums: Counter[str] = Counter()
    for op in plan.operations:
        if op.seen is not None:  # this operation is sent only if its client has read something
            continue
        if plan.objects and not op.object:  # membership requests count only for a subject without data
            continue
        workload = workloads[op.object] if op.object else membership_workload
        option = "reads_min" if workload.is_read(op.action, op.value) else "writes_min"
        percent_sums[option] += workload.answered_percent
    minimums = {option: ceil(total / 100) for option, total in percent_sums.items()}
    if "reads_min" in minimums and "writes_min" in minimums:
        # Round down, because a handful of reads may all fall into one fault.  The final reads still check the writes.
        minimums["reads_min"] = percent_sums["reads_min"] // 100
    return minimums


def with_services(plan: Plan) -> Plan:
    """Tell `exposure` that the links between nodes may stay unused.

    The nodes then share a service, such as a key-value store, that they can reach during any partition.
    """
    return _with_defaults(plan, "exposure", services=True)


def with_stale_reads(plan: Plan, subject: Subject) -> Plan:
    """Allow stale reads, unless the subject claims fresh ones.

    Reads go back in time when a server replays its log, or when a client switches to another replica.
    """
    if subject.claims_fresh_reads:
        return plan
    relaxed = _with_defaults(plan, "set_full", stale_reads=True)
    relaxed = _with_defaults(relaxed, "counter", stale_reads=True)
    if relaxed.checks == plan.checks:
        return plan
    note = f"reads before the final ones may be stale: {subject.name} promises only that they converge"
    return replace(relaxed, fitted=(*plan.fitted, note))


def _with_defaults(plan: Plan, name: str, **options: Any) -> Plan:
    """Return the plan with these default options for the check `name`.  A plan without that check is unchanged."""
    checks = (replace(check, options=options | check.options) if check.name == name else check for check in plan.checks)
    return replace(plan, checks=tuple(checks))
