"""Sets a plan's checks to what its subject claims, in bundled campaigns and in a user's.  A campaign's options win."""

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
from faults.kinds.cut import Cut
from faults.kinds.disk import Disk, DiskSpec
from faults.kinds.kill import POWER_LOSSES, Kill
from faults.kinds.kind import BaseFault
from faults.kinds.leave import Leave
from faults.kinds.reactive import ReactiveSpec
from faults.kinds.skew import Skew
from faults.kinds.slow_disk import SlowDiskSpec
from faults.planned import PlannedFault, Trigger
from faults.roles import loaded, size_of
from faults.streams import stream
from harness.plan.campaign import Campaign
from harness.plan.custom import workload_named, workload_of
from harness.plan.load import RETRIES
from harness.plan.members import CHECK, MEMBERS, asks_members, plan_members
from harness.plan.plan import Plan, byzantine_seats, nodes_under
from harness.plan.workloads.workload import Workload
from harness.subjects.subject import Subject, not_tolerated
from harness.subjects.tick_budgets import check_options

CLAIMS = {"consistency": ("transactions",), "repeats": (queue.NAME, job_effects.NAME)}


def why_unsuited(campaign: Campaign, subject: Subject) -> str:
    """Return why the campaign is for another claim than the subject's, or ""."""
    if campaign.fit.only == "single-node":
        return _why_not_alone(subject)
    if campaign.fit.only == "roles":
        return "" if len(subject.layout) > 1 else f"{subject.name} has no roles that depend on each other"
    if "twins" in campaign.requires.capabilities and "byzantine" not in subject.tolerates:
        return not_tolerated(subject, "byzantine")
    if not campaign.fit.only:
        return ""
    is_for_consensus = campaign.fit.only == "majority"
    if subject.needs_majority and not is_for_consensus:
        return f"{subject.name} needs a majority, and the campaign is for systems that need none"
    if is_for_consensus and not subject.needs_majority:
        return f"{subject.name} needs no majority, and the campaign is for consensus"
    return ""


def _why_not_alone(subject: Subject) -> str:
    """Return why no campaign takes the power of a single node of this subject, or ""."""
    if subject.kind.budgets:
        return f"{subject.name} has no other code for a single node"
    if size_of(subject.layout) > 1:
        return f"the file of {subject.name} fixes the number of nodes, and the campaign needs a single one"
    if subject.has_byzantine_quorums and not subject.layout:
        return f"{subject.name} {why_3f_plus_1(subject)}, so its clusters have at least 4 nodes"
    if not subject.claims_durability:
        return f"{subject.name} claims no durability, and the campaign is about a power loss"
    return ""


def why_3f_plus_1(subject: Subject) -> str:
    return "tolerates Byzantine nodes" if "byzantine" in subject.tolerates else "has a quorum of n - f"


def why_no_majority_stays(plan: Plan, subject: Subject) -> str:
    """Return why the subject could not serve after the plan's nodes have left for good, or ""."""
    if not subject.needs_majority:
        return ""
    leaving = set(nodes_under(Leave, plan.faults))
    for nodes in _nodes_by_role(plan):
        gone = len(leaving.intersection(nodes))
        if gone and 2 * gone >= len(nodes):
            return f"{subject.name} needs a majority, and {gone} of {len(nodes)} nodes would leave for good"
    return ""


def splits_every_majority(plan: Plan) -> bool:
    """Whether a partition of the plan leaves no node in touch with a majority of its role, as equal halves do."""
    cuts = [set(planned.fault.links) for planned in plan.faults if isinstance(planned.fault, Cut)]
    return any(not _keeps_majority(nodes, cut) for cut in cuts for nodes in _nodes_by_role(plan))


def _keeps_majority(nodes: tuple[int, ...], cut: set[tuple[int, int]]) -> bool:
    in_touch = (sum(cut.isdisjoint({(node, peer), (peer, node)}) for peer in nodes) for node in nodes)
    return any(2 * count > len(nodes) for count in in_touch)


def _nodes_by_role(plan: Plan) -> list[tuple[int, ...]]:
    return [role.nodes for role in plan.roles] or [tuple(range(plan.cluster.nodes))]


def with_drawn_faults(plan: Plan, campaign: Campaign, subject: Subject) -> Plan:
    """Name the required faults that may hit nothing.  Which links and disks are busy depends on which node leads.

    It also depends on the roles: a store that is partitioned from its only client writes nothing.  And the
    disk of a shard is idle while its keys get no writes, so outside the node contract any disk may be.  Such a disk
    may also never get the write for which a fault waits.
    """
    if subject.kind.budgets:  # the campaign was written for this subject
        return plan
    has_unequal_nodes = subject.needs_majority or len(plan.roles) > 1
    may_miss = set()
    for index, spec in enumerate(campaign.faults):
        is_reactive = isinstance(spec, ReactiveSpec)
        seed_draws_its_targets = is_reactive or getattr(spec, "shape", None) or getattr(spec, "pick", None)
        may_be_idle = has_unequal_nodes or (isinstance(spec, DiskSpec | SlowDiskSpec) and not subject.kind.contract)
        if effects_of(acts_like(spec)).may_miss and (may_be_idle or seed_draws_its_targets):
            may_miss.add(str(index))
    drawn = [
        fault.id
        for fault in plan.faults
        if fault.required
        and (_table_index(fault.id) in may_miss or (_awaits_write(fault) and not subject.kind.contract))
        and (_table_index(fault.id) in may_miss or (_awaits_write(fault) and not subject.kind.contract))
    ]
    return _with_defaults(plan, "exposure", drawn=drawn) if drawn else plan


def _awaits_write(fault: PlannedFault) -> bool:
    return isinstance(fault.start, Trigger) and fault.start.after == "persist"


def _table_index(fault_id: str) -> str:
    """Return the index of the campaign's table that a fault comes from.  An id is such as "slow-disk-3.1"."""
    return fault_id.rpartition("-")[2].partition(".")[0]


def with_membership(plan: Plan, subject: Subject, *, interval_ns: int) -> Plan:
    """Ask an adapter for its members in every campaign, and never ask a subject that does not offer them."""
    asked = asks_members(plan.checks)
    if MEMBERS not in subject.offers:
        if not asked:
            return plan
        others = (op for op in plan.operations if op.object or op.action != MEMBERS)
        return replace(plan, operations=tuple(others))
    if subject.kind.has_adapter and not asked:
        correct = loaded(plan.roles, sorted(set(range(plan.cluster.nodes)).difference(byzantine_seats(plan))))
        first_id = max((op.id for op in plan.operations), default=-1) + 1
        questions = plan_members(correct, interval_ns=interval_ns, load_ns=plan.load_ns, first_id=first_id)
        operations = sorted([*plan.operations, *questions], key=attrgetter("at_ns", "id"))
        plan = replace(plan, operations=tuple(operations), checks=(*plan.checks, CheckEntry(CHECK)))
    return _with_defaults(plan, CHECK, within_s=subject.members_s) if subject.members_s else plan


def with_invariants(plan: Plan, subject: Subject) -> Plan:
    """Add the subject's invariants, unless their failure would end a run before the anomalies that it expects."""
    if not subject.invariants:
        return plan
    if plan.expect.anomalies and invariants.FAILED not in plan.expect.allowed:
        return replace(plan, fitted=(*plan.fitted, "no invariants: the campaign expects other anomalies"))
    checks = plan.checks
    if not any(check.name == invariants.NAME for check in checks):
        checks = (CheckEntry(invariants.NAME), *checks)
    return replace(plan, invariants=subject.invariants, checks=checks)


def with_durable_keys(plan: Plan, subject: Subject) -> Plan:
    """Tell the bundled checker of each workload with owned keys that the subject keeps them."""
    if not subject.owned_keys.durable:
        return plan
    for workload in map(workload_of, plan.objects):
        if workload.owned and isinstance(workload.checker, str):
            plan = _with_defaults(plan, workload.checker, durable=True)
    return plan


def with_claims(plan: Plan, subject: Subject) -> Plan:
    """Give each key of CLAIMS that the subject file sets to its checkers, as the option of the same name."""
    for key, checkers in CLAIMS.items():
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
    """Give the checker `ticks` the budgets in the subject file, unless its campaign has chosen others."""
    written = next((check.options for check in plan.checks if check.name == ticks.NAME), {})
    if subject.ticks is None or not {"budget", "floor"}.isdisjoint(written):
        return plan
    return _with_defaults(plan, ticks.NAME, **check_options(subject.ticks))


def _with_later_writes(plan: Plan, subject: Subject) -> Plan:
    """Only a subject that offers timestamps claims the order of real time.  A Lamport clock would break it."""
    if later_writes.OFFER not in subject.offers or any(check.name == later_writes.NAME for check in plan.checks):
        return plan
    if not any(entry.type in later_writes.JUDGED for entry in plan.objects):
        return plan
    return replace(plan, checks=(*plan.checks, CheckEntry(later_writes.NAME)))


def _with_prompt_resends(plan: Plan) -> Plan:
    """Let some clients submit a job again as soon as its outcome is unknown, so that both requests can race."""
    random = stream(plan.seed, "resends")
    queues = {entry.name for entry in plan.objects if job_effects.NAME in (entry.workload, entry.checker)}
    nodes = sorted({op.node for op in plan.operations if op.object in queues})
    operations = list(plan.operations)
    for index, op in enumerate(operations):
        if op.object in queues and op.action == job_effects.SUBMIT and random.random() < RETRIES:
            operations[index] = replace(op, again=random.choice(nodes))
    return replace(plan, operations=tuple(operations))


def with_spared_disks(plan: Plan, subject: Subject, *, can_lose_power: bool) -> Plan:
    """Let a power loss take nothing from the disk of a subject that claims no durability.

    The subject still meets silent connections and a reset clock.  Without `can_lose_power`, it gets a plain kill.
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
    machines = replace(plan.machines, must_write=False)
    return replace(plan, faults=tuple(faults), fitted=(*plan.fitted, *notes), machines=machines, spares_disks=True)


def with_data_in_memory(plan: Plan, subject: Subject) -> Plan:
    """Tell the checkers whose data a kill may take, if the subject says `durable = false`.

    A node may keep what it acknowledges on another node, as a front of a store or a sharded cache does.  So any kill
    may take any write, unless each node is known to hold its own.
    """
    if subject.durable:
        return plan
    types = [entry.workload or entry.type for entry in plan.objects] or subject.types
    owned = all(workload_named(name).owned for name in types)
    return replace(plan, kill_loses="node" if owned or subject.survives_wipes(types) else "cluster")


def with_stops_under_skew(plan: Plan, subject: Subject) -> Plan:
    """Let the nodes of an adapter stop under a skew, unless the subject file claims that they cope with one."""
    if not subject.kind.has_adapter or "clock" in subject.offers or "skew" in subject.tolerates:
        return plan
    may_skew = plan.is_open or any(_may_skew(planned.fault) for planned in plan.faults)
    return replace(plan, may_stop_under_skew=may_skew)


def _may_skew(fault: BaseFault) -> bool:
    return isinstance(fault, Custom) or any(capability in Skew.capabilities() for capability in fault.needs())


def with_server_checks(plan: Plan) -> Plan:
    """Allow for clients that dial other nodes and for an operator."""
    if plan.recovery:
        plan = replace(plan, recovery=replace(plan.recovery, operator=True))
    if nodes_under(Disk, plan.faults):
        plan = replace(plan, machines=replace(plan.machines, restart_after_disk_errors=True))
    return _with_defaults(plan, "exposure", clients_dial=True)


def with_min_answers(plan: Plan) -> Plan:
    """Demand enough answers for a verdict, and do not flood a costly program with reads while its nodes differ."""
    if plan.recovery:
        plan = replace(plan, recovery=replace(plan.recovery, slower_polls=True))
    return _with_defaults(plan, "exposure", **_least_answers(plan))


def _least_answers(plan: Plan) -> dict[str, int]:
    """Return `reads_min` and `writes_min`: each workload's `answered_percent` of its planned reads and writes."""
    workloads = {entry.name: workload_of(entry) for entry in plan.objects}
    questions = Workload(reads=(MEMBERS,))
    hundredths: Counter[str] = Counter()
    for op in plan.operations:
        if op.seen is not None:  # it is sent only if its client has read something
            continue
        if plan.objects and not op.object:  # questions count only if there is no data
            continue
        workload = workloads[op.object] if op.object else questions
        option = "reads_min" if workload.is_read(op.action, op.value) else "writes_min"
        hundredths[option] += workload.answered_percent
    least = {option: ceil(count / 100) for option, count in hundredths.items()}
    if "reads_min" in least and "writes_min" in least:
        # A handful of reads may all fall into one fault.  The final reads then judge the writes.
        least["reads_min"] = hundredths["reads_min"] // 100
    return least


def with_services(plan: Plan) -> Plan:
    """Allow for nodes that talk only through services, which no partition cuts off."""
    return _with_defaults(plan, "exposure", services=True)


def with_stale_reads(plan: Plan, subject: Subject) -> Plan:
    """Let reads go back in time, as when a server replays its log or a client turns to another replica."""
    if subject.claims_fresh_reads:
        return plan
    relaxed = _with_defaults(plan, "set_full", stale_reads=True)
    relaxed = _with_defaults(relaxed, "counter", stale_reads=True)
    if relaxed.checks == plan.checks:
        return plan
    note = f"reads before the final ones may be stale: {subject.name} promises only that they converge"
    return replace(relaxed, fitted=(*plan.fitted, note))


def _with_defaults(plan: Plan, name: str, **options: Any) -> Plan:
    """Give the check `name` those of these options that it does not have.  A plan without that check stays as it is."""
    checks = (replace(check, options=options | check.options) if check.name == name else check for check in plan.checks)
    return replace(plan, checks=tuple(checks))
