"""Makes a plan from a campaign and a seed.  The seed decides everything that the campaign leaves open.

Campaigns that cannot work are refused here, before a run.  Examples are fields that contradict each other, unknown
nodes or checkers, and a claim whose assumptions the campaign itself breaks.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from functools import partial
from itertools import chain, count, product
from operator import attrgetter

from msgspec import UNSET
from msgspec.structs import replace

from checkers.checker import Run
from checkers.compose import CHECKERS, read_options
from checkers.evidence.spans import Span
from checkers.exposure.situations import SITUATIONS
from checkers.history import CheckEntry, Deadline, ObjectEntry
from checkers.service import latency
from faults.kinds import FaultSpec
from faults.kinds.ambush import AmbushSpec
from faults.kinds.burst import BurstSpec
from faults.kinds.byzantine import ByzantineSpec
from faults.kinds.custom import CustomSpec
from faults.kinds.kind import FaultError
from faults.kinds.leave import Leave
from faults.kinds.liar import LiarSpec
from faults.kinds.lie import LieSpec
from faults.kinds.link import LinkSpec
from faults.kinds.operator import OperatorSpec
from faults.kinds.scenes import ScenesSpec
from faults.kinds.signer import SignerSpec
from faults.kinds.twins import TwinsSpec
from faults.kinds.wrong_key import WrongKeySpec
from faults.planned import PlannedFault, in_short_form
from faults.roles import Role, loaded, read_finally, size_of
from faults.schedule import compile_faults
from harness.plan import limits
from harness.plan.burst_load import NO_BURST, bursts_of, can_burst
from harness.plan.campaign import (
    TAKES,
    Campaign,
    CheckSpec,
    Cluster,
    OpenCampaign,
    Takes,
    Transport,
    WorkloadSpec,
    errors_with_lines,
)
from harness.plan.check import check_cluster, check_name, check_nodes, check_object, check_plan
from harness.plan.claim import check_required, refuse_options, wiped_by
from harness.plan.custom import checkers_named, fault_of, object_of, workload_named, workload_of
from harness.plan.fault_writes import fault_writes
from harness.plan.lag_writes import plan_lag_writes
from harness.plan.limits import MILLISECOND, SECOND
from harness.plan.load import can_have_spare_clients, plan_workload
from harness.plan.members import CHECK, asks_members, plan_members
from harness.plan.observation import observation_named
from harness.plan.plan import (
    Machines,
    Plan,
    PlannedCluster,
    PlannedOperation,
    Recovery,
    link_limit,
    nodes_under,
    seats_of,
)
from harness.plan.requests import in_requests, plan_large_request, with_a_write
from harness.plan.size import check_size
from harness.plan.spare_operations import spare_operations
from harness.plan.work import work_budget
from harness.plan.workloads import BUNDLED, WORKLOADS
from harness.plan.workloads.workload import ELEMENT_BYTES_MAX, Draft
from harness.support.errors import BadInput, require
from harness.support.named import is_reference, portable, search_in

SMALL_CLUSTER_NODES_MAX = 100
IDLE_WRITERS_MAX = 16
"""For a cluster that is not small.  Each write goes to each node, so a write on all of n nodes costs n² merges."""


def compile_campaign(
    campaign: Campaign,
    seed: int,
    *,
    source: str,
    transport: Transport | None = None,
    takes: Collection[Takes] = TAKES,
    outline: bool = False,
    roles: tuple[Role, ...] = (),
    stand_ins: Mapping[str, str] = {},
    operator_actions: tuple[str, ...] = (),
) -> Plan:
    """Return the plan of `campaign` with `seed` (0 to 2^63 - 1).  Raises BadInput with `source` and the place.

    `transport` is one of the campaign's transports, by default the first.  `check_plan` checks most fields.  A field
    that stands at another place in the campaign than in the plan is checked here, so that errors name the right place.

    An `outline` has no load and no deadline, which take most of the time.  It only shows what the campaign needs.
    With `roles`, the cluster has their nodes, whatever number the campaign names.  `stand_ins` has, for a type, the
    workload that runs in place of the usual one.  A fault `operator` without an action draws from `operator_actions`.
    """
    require(0 <= seed < 1 << 63, source, "seed", f"{seed} is not in 0 .. 2^63 - 1")
    compile_drawn = partial(
        _compile,
        seed=seed,
        source=source,
        transport=transport,
        takes=takes,
        outline=outline,
        roles=roles,
        stand_ins=stand_ins,
        operator_actions=operator_actions,
    )
    with errors_with_lines(campaign, source):
        if not isinstance(campaign, OpenCampaign):
            return compile_drawn(campaign)
        drawn, in_file = campaign.drawn(seed, source)
        try:
            return compile_drawn(drawn)
        except BadInput as error:
            raise BadInput(source, in_file(error.place), f"{error.problem} (drawn by seed {seed})") from None


def _compile(
    campaign: Campaign,
    *,
    seed: int,
    source: str,
    transport: Transport | None,
    takes: Collection[Takes],
    outline: bool,
    roles: tuple[Role, ...],
    stand_ins: Mapping[str, str],
    operator_actions: tuple[str, ...],
) -> Plan:
    campaign = _for_subject(campaign, roles, stand_ins)
    if campaign.names_code:
        search_in(campaign.python_path)
    _check_names(campaign, source)
    cluster = _cluster(campaign, source, transport)
    check_cluster(cluster, source, network="network")
    load_ns = int(campaign.load_s * SECOND)
    _check_load(campaign, load_ns, source)

    faults = _faults(campaign, cluster, roles, seed, load_ns, source, operator_actions)
    takes = takes_under(faults, takes)
    byzantine = seats_of(faults)
    correct = tuple(node for node in range(cluster.nodes) if node not in byzantine)
    staying = tuple(sorted(set(correct).difference(nodes_under(Leave, faults))))
    require(bool(staying), source, "faults", "every correct node leaves: at least one must stay")
    core = _core(campaign, read_finally(roles, staying), source)
    takers = loaded(roles, correct)

    objects = objects_of(campaign, takers, source, takes)
    entries = tuple(dict.fromkeys(chain.from_iterable(objects)))
    digests = "digests" in takes and any(entry.type in WORKLOADS for entry in entries)
    adapter = "mesh" if digests or cluster.roster else "plain"
    operations = [] if outline else load_of(campaign, objects, takers, seed, takes, faults=faults)
    interval_ns = int(campaign.load.digest_interval_ms * MILLISECOND)
    operations += observation_named(adapter).probes(
        correct, interval_ns=interval_ns, load_ns=load_ns, first_id=len(operations)
    )
    deadline = Deadline(0) if outline else observation_named(adapter).deadline(cluster, core, operations)
    checks = checks_of(campaign, entries, byzantine, source)
    if asks_members(checks):
        operations += plan_members(takers, interval_ns=interval_ns, load_ns=load_ns, first_id=len(operations))

    long_strings = any(spec.value_bytes and not workload_named(spec.type).owned for spec in campaign.workloads)
    punctual = judges_latency(campaign.checks)
    plan = Plan(
        campaign=campaign.name,
        shows=campaign.shows,
        seed=seed,
        cluster=cluster,
        load_ns=load_ns,
        operation_timeout_ns=int(campaign.load.operation_timeout_ms * MILLISECOND),
        core=core,
        objects=entries,
        operations=tuple(sorted(operations, key=attrgetter("at_ns", "id"))),
        faults=faults,
        deadline=deadline,
        checks=checks,
        expect=campaign.expect,
        requires=campaign.requires.capabilities,
        takes=("long-strings",) if long_strings else (),
        adapter=adapter,
        machines=Machines(uneven_disks=campaign.is_swarm, any_wake_order=campaign.is_swarm, late_loops=not punctual),
        punctual=punctual,
        recovery=_recovery(cluster, takes, {} if outline else spare_operations(campaign.workloads, seed)),
        quick_set_up=cluster.disk_sync_ns_max > Cluster().disk_sync_ms_max * MILLISECOND,
        work=work_budget(cluster.nodes, swarm=campaign.is_swarm),
        python_path=portable(campaign.python_path or ["."]) if campaign.names_code else (),
        roles=roles,
    )
    if not outline and any(isinstance(spec, AmbushSpec | ScenesSpec) for spec in campaign.faults):
        plan = replace(plan, fault_writes=fault_writes(zip(campaign.workloads, objects, strict=True), seed))
    plan = with_link_limit(plan, [fault for fault in faults if fault.required])
    if not outline:
        _check_compiled(plan, source)
    return plan


def _check_compiled(plan: Plan, source: str) -> None:
    """Check the plan.  Its faults are repeated and sorted by time, so an error gets the index of the fault's table."""
    try:
        check_plan(plan, source)
    except BadInput as error:
        in_plan = re.match(r"faults\[(\d+)\]", error.place)
        if in_plan is None:
            raise
        table = plan.faults[int(in_plan[1])].id.rpartition("-")[2].partition(".")[0]
        raise BadInput(source, f"faults[{table}]{error.place[in_plan.end() :]}", error.problem) from None


def judges_latency(checks: Sequence[CheckSpec]) -> bool:
    return any(check.name == latency.NAME for check in checks)


def _recovery(cluster: PlannedCluster, takes: Collection[Takes], spare: dict[str, tuple[Draft, ...]]) -> Recovery:
    is_small = cluster.nodes <= SMALL_CLUSTER_NODES_MAX
    return Recovery(
        new_objects="objects" in takes,
        spare_operations=spare,
        idle_writers_max=UNSET if is_small else IDLE_WRITERS_MAX,
    )


def _for_subject(campaign: Campaign, roles: tuple[Role, ...], stand_ins: Mapping[str, str]) -> Campaign:
    if roles:
        campaign = replace(campaign, cluster=replace(campaign.cluster, nodes=size_of(roles)))
    if stand_ins:
        workloads = tuple(replace(spec, type=stand_ins.get(spec.type, spec.type)) for spec in campaign.workloads)
        campaign = replace(campaign, workloads=workloads)
    return campaign


def _check_names(campaign: Campaign, source: str) -> None:
    check_name(campaign.name, limits.CAMPAIGN_NAME_BYTES_MAX, source, "name")
    check_required(campaign.requires.capabilities, source, "requires.capabilities")
    for index, name in enumerate(campaign.requires.situations):
        problem = f'unknown situation "{name}"; one of {", ".join(SITUATIONS)}'
        require(name in SITUATIONS, source, f"requires.situations[{index}]", problem)


def _check_load(campaign: Campaign, load_ns: int, source: str) -> None:
    has_time = campaign.load.quiet_s < campaign.load_s
    require(has_time, source, "load.quiet_s", "is the whole load: no operation would begin")
    for index, spec in enumerate(campaign.workloads):
        within_limit = spec.rate * load_ns / SECOND <= limits.OPERATIONS_MAX
        require(within_limit, source, f"workloads[{index}].rate", f"plans more than {limits.OPERATIONS_MAX} operations")
    for index, fault in enumerate(campaign.faults):
        if isinstance(fault, BurstSpec):
            rate = sum(spec.rate for spec in campaign.workloads if can_burst(spec))
            require(rate > 0, source, f"faults[{index}]", NO_BURST)
            within_limit = rate * fault.factor * (fault.duration_s or 0) * fault.times <= limits.OPERATIONS_MAX
            problem = f"plans more than {limits.OPERATIONS_MAX} operations"
            require(within_limit, source, f"faults[{index}].factor", problem)
    check_size(campaign, source)


def takes_under(faults: Sequence[PlannedFault], takes: Collection[Takes]) -> Collection[Takes]:
    """Return what clients may send.  Under small frames, each write must fit into a frame."""
    return [name for name in takes if name not in ("long-strings", "batches")] if link_limit(faults) else takes


def with_link_limit(plan: Plan, faults: Sequence[PlannedFault]) -> Plan:
    """Return the plan in which the nodes are told the frame size that `faults` allow."""
    limit = link_limit(faults)
    if limit is None or limit >= plan.cluster.frame_bytes_max:
        return plan
    cluster = replace(plan.cluster, frame_bytes_max=limit)
    deadline = observation_named(plan.adapter).deadline(cluster, plan.core, plan.operations)
    return replace(plan, cluster=cluster, deadline=deadline)


def _cluster(campaign: Campaign, source: str, transport: Transport | None) -> PlannedCluster:
    asked, nodes = campaign.cluster, campaign.cluster.nodes
    transports = asked.transports
    once = 0 < len(transports) == len(set(transports))
    require(once, source, "cluster.transports", "names quic, tcp or both, once")
    known = transport is None or transport in transports
    require(known, source, "cluster.transports", f"the campaign does not run over {transport}")
    return PlannedCluster(
        nodes=nodes,
        faulty=(nodes - 1) // 3 if asked.faulty is None else asked.faulty,
        fanout=fanout_of(asked),
        strategy=asked.strategy,
        gossip_interval_ns=int(asked.gossip_interval_ms * MILLISECOND),
        frame_bytes_max=asked.frame_bytes_max,
        disk_sync_ns_max=int(asked.disk_sync_ms_max * MILLISECOND),
        regions=asked.regions or ("",) * nodes,
        network=campaign.network,
        transport=transport or transports[0],
        wiring=asked.wiring,
        roster=asked.roster,
        gate_local_writes=asked.gate_local_writes,
        probe_interval_ns=int(asked.probe_interval_ms * MILLISECOND),
        probe_misses=asked.probe_misses,
        observe=asked.observe,
        deadline_ns=int(asked.deadline_s * SECOND),
        limits=asked.limits,
        seeds=asked.seeds,
        start_as=asked.start_as,
    )


def objects_of(
    campaign: Campaign, correct: tuple[int, ...], source: str, takes: Collection[Takes]
) -> list[tuple[ObjectEntry, ...]]:
    """Return the objects of each workload."""
    said = "names none: a run without operations shows nothing"
    require(
        bool(campaign.workloads) or any(check.name == CHECK for check in campaign.checks), source, "workloads", said
    )
    for index, spec in enumerate(campaign.workloads):
        place = f"workloads[{index}]"
        require(spec.reads + spec.removes <= 1, source, f"{place}.reads", "reads and removes add up to at most 1")
        for share in ("stable", "quorum"):
            certified = campaign.cluster.roster or not getattr(spec, share)
            require(certified, source, f"{place}.{share}", "needs cluster.roster = true")
        workload = workload_named(spec.type, source, f"{place}.type")
        said = f"must be 0: a {spec.type} has no such operation"
        require(workload.removes or not spec.removes, source, f"{place}.removes", said)
        said = f"is for transactions; a {spec.type} has `objects`"
        require(workload.draws_keys or spec.keys is None, source, f"{place}.keys", said)
        if spec.value_bytes and not is_reference(spec.type):
            growing = ", ".join(name for name in BUNDLED if BUNDLED[name].grows)
            require(workload.grows, source, f"{place}.value_bytes", f"is only for {growing}")
            fits = spec.type not in WORKLOADS or spec.value_bytes <= ELEMENT_BYTES_MAX
            require(fits, source, f"{place}.value_bytes", f"is at most {ELEMENT_BYTES_MAX} for a set")
        check_nodes(correct if spec.nodes is None else spec.nodes, correct, source, f"{place}.nodes")
    named: dict[str, str] = {}
    objects = []
    for index, spec in enumerate(campaign.workloads):
        workload = workload_named(spec.type)
        several = "objects" in takes or workload.owned
        if not several and spec.type in named.values():
            objects.append(tuple(object_of(name, kind) for name, kind in named.items() if kind == spec.type))
            continue
        first = spec.object or f"{'k' if workload.owned else workload.type}{index}"
        names = workload.names(first, spec.objects if several else 1, spec.nodes or correct)
        for name in names:
            check_object(name, named, source, f"workloads[{index}].object")
            named[name] = spec.type
        objects.append(tuple(object_of(name, spec.type) for name in names))
    return objects


def _faults(
    campaign: Campaign,
    cluster: PlannedCluster,
    roles: Sequence[Role],
    seed: int,
    load_ns: int,
    source: str,
    operator_actions: tuple[str, ...],
) -> tuple[PlannedFault, ...]:
    def compiled(tables: Sequence[FaultSpec]) -> list[PlannedFault]:
        tables = [_with_actions(table, operator_actions) for table in tables]
        try:
            return compile_faults(
                tables, nodes=cluster.nodes, regions=cluster.regions, seed=seed, load_ns=load_ns, roles=roles
            )
        except FaultError as error:
            raise BadInput(source, error.place, error.message) from None

    planned = compiled(campaign.faults)
    if campaign.swarm:
        drawn = campaign.swarm.tables(
            nodes=cluster.nodes,
            seed=seed,
            load_s=campaign.load_s,
            roles=roles,
            beside=planned,
            byzantine=seats_of(planned),
        )
        try:
            planned = compiled([*campaign.faults, *drawn])
        except FaultError as error:  # of the swarm itself
            raise BadInput(source, f"swarm.{error.place}", error.message) from None
    for index, spec in enumerate(campaign.faults):
        if isinstance(spec, CustomSpec):
            fault_of(spec, source, f"faults[{index}]")
    _check_assumption(campaign, cluster, planned, source)
    return tuple(map(in_short_form, planned))


def _with_actions(table: FaultSpec, operator_actions: tuple[str, ...]) -> FaultSpec:
    if isinstance(table, OperatorSpec) and not table.action:
        return replace(table, action=operator_actions)
    return table


def _check_assumption(campaign: Campaign, cluster: PlannedCluster, planned: list[PlannedFault], source: str) -> None:
    """Refuse more nodes that lie or lose their disks than the claim allows.  A node that does both counts once."""
    liars = set(seats_of(planned))
    wiped = wiped_by([fault for fault in planned if not fault.leader], restores=cluster.roster)
    aimed = sum(len(wiped_by([fault], restores=cluster.roster)) for fault in planned if fault.leader)
    wiped.update(sorted(set(range(cluster.nodes)) - wiped - liars)[:aimed])  # each may hit another node
    allowed = campaign.assumes.byzantine_and_wiped_max
    allowed = cluster.faulty if allowed is None else allowed
    place = "assumes.byzantine_and_wiped_max"
    require(0 <= allowed <= cluster.nodes, source, place, f"is not in 0 .. {cluster.nodes}")
    said = f"the faults wipe {len(wiped)} nodes and make {len(liars)} Byzantine, the claim rests on at most {allowed}"
    require(len(liars | wiped) <= allowed, source, place, said)
    require(len(liars) < cluster.nodes, source, "faults", "every node is Byzantine: at least one must be correct")


def _core(campaign: Campaign, correct: tuple[int, ...], source: str) -> tuple[int, ...]:
    byzantine = ByzantineSpec | TwinsSpec | LiarSpec | WrongKeySpec | SignerSpec
    drawn = any(isinstance(spec, byzantine) and spec.pick is not None for spec in campaign.faults)
    said = "cannot be named if the seed draws the Byzantine nodes: with some seed, one of them would be in the core"
    require(campaign.core is None or not drawn, source, "core", said)
    core = correct if campaign.core is None else tuple(sorted(campaign.core))
    check_nodes(core, correct, source, "core")
    return core


def load_of(
    campaign: Campaign,
    objects: list[tuple[ObjectEntry, ...]],
    nodes: tuple[int, ...],
    seed: int,
    takes: Collection[Takes],
    *,
    first_index: int = 0,
    faults: Sequence[PlannedFault] = (),
) -> list[PlannedOperation]:
    """Return the operations of all clients.  `objects` has those of each workload."""
    operations: list[PlannedOperation] = []
    working_ns = int(campaign.load_s * SECOND) - int(campaign.load.quiet_s * SECOND)
    workloads = list(zip(campaign.workloads, objects, strict=True))
    indices = count(first_index)

    def add(spec: WorkloadSpec, entries: Sequence[ObjectEntry], span: Span, *, any_client: bool) -> None:
        planned = plan_workload(
            spec,
            index=next(indices),
            objects=entries,
            nodes=spec.nodes or nodes,
            seed=seed,
            load_ns=min(span.end, working_ns) - span.begin,
            first_id=len(operations),
            long_strings="long-strings" in takes,
            integers="integers" in takes,
            faults=faults,
            any_client=any_client and judges_latency(campaign.checks),
        )
        operations.extend((replace(op, at_ns=span.begin + op.at_ns) for op in planned) if span.begin else planned)

    for spec, entries in workloads:
        add(spec, entries, Span(0, working_ns), any_client=can_have_spare_clients(spec))
    for burst, (spec, entries) in product(bursts_of(faults), workloads):
        if can_burst(spec):
            more = burst.on_top_of(spec, len(spec.nodes or nodes))
            add(more, entries, burst.span, any_client=can_have_spare_clients(spec))
    operations += plan_lag_writes(
        faults,
        workloads,
        nodes=nodes,
        seed=seed,
        load_ns=working_ns,
        takes=takes,
        first_index=next(indices),
        first_id=len(operations),
    )
    if not {"batches", "long-strings"} <= {*takes} and any(check.name == "leaks" for check in campaign.checks):
        operations = with_a_write(operations)
    if "batches" not in takes or not workloads:
        return operations
    custom = {entry.name for entry in chain.from_iterable(objects) if entry.workload}
    batched = in_requests([operation for operation in operations if operation.object not in custom], seed=seed)
    if "long-strings" in takes:
        hot = [(entries[0], spec.nodes or nodes) for spec, entries in workloads if not entries[0].workload]
        batched += plan_large_request(hot, seed=seed, load_ns=working_ns, first_id=len(operations))
    return [*batched, *(operation for operation in operations if operation.object in custom)]


def fanout_of(cluster: Cluster) -> int:
    return min(5, max(1, cluster.nodes - 1)) if cluster.fanout is None else cluster.fanout


def checks_of(
    campaign: Campaign, objects: Sequence[ObjectEntry], liars: tuple[int, ...], source: str
) -> tuple[CheckEntry, ...]:
    """Return the checks that the campaign names, those of its workloads, and the usual checks for a run like this."""
    # Twins, liars and links run any subject.  Only a subject with a roster must prove their forks.
    kinds = set(map(type, campaign.faults))
    of_any_subject = (TwinsSpec, LiarSpec, LieSpec, AmbushSpec, LinkSpec, WrongKeySpec, SignerSpec)
    accountable = campaign.cluster.roster or ByzantineSpec in kinds or kinds.isdisjoint(of_any_subject)
    run = Run(
        types=frozenset(entry.type for entry in objects),
        roster=campaign.cluster.roster,
        byzantine=bool(liars) and accountable,
        any_byzantine=bool(liars),
        stable=any(spec.stable for spec in campaign.workloads),
        observe=frozenset(campaign.cluster.observe),
        converges=any(entry.compared for entry in objects),
        discovery=bool(campaign.cluster.seeds),
        bundled=any(is_reference(entry.workload) or workload_of(entry).example[0] for entry in objects),
    )
    asked = tuple(CheckEntry(check.name, check.options) for check in campaign.checks)
    wanted = {entry.workload: workload_named(entry.workload).checker for entry in objects if entry.workload}
    usual = [CheckEntry(name) for name, checker in wanted.items() if not isinstance(checker, str | None)]
    bundled = (checker for checker in CHECKERS.values() if checker.usual(run) or checker.name in wanted.values())
    usual += [CheckEntry(checker.name, checker.usual_options(run)) for checker in bundled]
    named = {entry.name for entry in asked}
    checks = (*asked, *(entry for entry in usual if entry.name not in named))
    custom = checkers_named((entry.name for entry in checks), source)
    for index, entry in enumerate(checks):
        try:
            if entry.name in custom:
                read_options(entry.name, entry.options, objects, custom)
        except ValueError as error:
            refuse_options(entry, custom[entry.name], error, source, f"checks[{index}].options")
    return checks
