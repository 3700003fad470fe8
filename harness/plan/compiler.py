"""Makes a plan from a campaign and a seed.  The seed decides everything that the campaign leaves open.

Campaigns that cannot work are refused here, before a run.  Examples are fields that contradict each other, unknown
nodes or checkers, and a claim whose assumptions the campaign itself breaks.
"""

from __future__ import annotations

from itertools import chain

from checkers.checker import Run
from checkers.compose import CHECKERS
from checkers.exposure.situations import SITUATIONS
from checkers.history import CheckEntry, ObjectEntry
from faults.kinds.byzantine import ByzantineSpec
from faults.kinds.kind import FaultError
from faults.planned import PlannedFault
from faults.schedule import compile_faults
from harness.errors import BadInput, require
from harness.plan import limits
from harness.plan.campaign import Campaign, OpenCampaign, Transport
from harness.plan.check import check_cluster, check_name, check_nodes, check_object, check_plan
from harness.plan.claim import check_required, wiped_by
from harness.plan.deadline import deadline_for, writes_in
from harness.plan.limits import MILLISECOND, SECOND
from harness.plan.load import plan_digests, plan_workload
from harness.plan.plan import Plan, PlannedCluster, PlannedOperation, seats_of
from harness.plan.requests import in_requests, plan_large_request
from harness.plan.size import check_size
from harness.plan.workloads import WORKLOADS


def compile_campaign(campaign: Campaign, seed: int, *, source: str, transport: Transport | None = None) -> Plan:
    """Return the plan of `campaign` with `seed` (0 to 2^63 - 1).  Raises BadInput with `source` and the place.

    `transport` is one of the campaign's transports, by default the first.  `check_plan` checks most fields.  A field
    that stands at another place in the campaign than in the plan is checked here, so that errors name the right place.
    """
    require(0 <= seed < 1 << 63, source, "seed", f"{seed} is not in 0 .. 2^63 - 1")
    if isinstance(campaign, OpenCampaign):
        drawn, in_file = campaign.drawn(seed, source)
        try:
            return compile_campaign(drawn, seed, source=source, transport=transport)
        except BadInput as error:
            raise BadInput(source, in_file(error.place), f"{error.problem} (drawn by seed {seed})") from None
    check_name(campaign.name, limits.CAMPAIGN_NAME_BYTES_MAX, source, "name")
    check_required(campaign.requires.capabilities, source, "requires.capabilities")
    for index, name in enumerate(campaign.requires.situations):
        said = f'unknown situation "{name}"; one of {", ".join(SITUATIONS)}'
        require(name in SITUATIONS, source, f"requires.situations[{index}]", said)
    cluster = _cluster(campaign, source, transport)
    check_cluster(cluster, source, network="network")
    load_ns = int(campaign.load_s * SECOND)
    said = "is the whole load: no operation would begin"
    require(campaign.load.quiet_s < campaign.load_s, source, "load.quiet_s", said)
    for index, spec in enumerate(campaign.workloads):
        few = spec.rate * load_ns / SECOND <= limits.OPERATIONS_MAX
        require(few, source, f"workloads[{index}].rate", f"plans more than {limits.OPERATIONS_MAX} operations")
    check_size(campaign, source)
    faults = _faults(campaign, cluster, seed, load_ns, source)
    liars = seats_of(faults)
    correct = tuple(node for node in range(cluster.nodes) if node not in liars)
    core = _core(campaign, correct, source)
    objects = _objects(campaign, correct, source)
    operations = _operations(campaign, objects, correct, seed, load_ns)
    plan = Plan(
        campaign=campaign.name,
        shows=campaign.shows,
        seed=seed,
        cluster=cluster,
        load_ns=load_ns,
        operation_timeout_ns=int(campaign.load.operation_timeout_ms * MILLISECOND),
        core=core,
        objects=tuple(chain.from_iterable(objects)),
        operations=operations,
        faults=faults,
        deadline=deadline_for(cluster, core=core, writes=writes_in(operations)),
        checks=_checks(campaign, liars),
        expect=campaign.expect,
        requires=campaign.requires.capabilities,
    )
    check_plan(plan, source)
    return plan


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
        fanout=min(5, max(1, nodes - 1)) if asked.fanout is None else asked.fanout,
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
    )


def _objects(campaign: Campaign, correct: tuple[int, ...], source: str) -> list[tuple[ObjectEntry, ...]]:
    """Return the objects of each workload."""
    said = "names none: a run without operations shows nothing"
    require(bool(campaign.workloads), source, "workloads", said)
    for index, spec in enumerate(campaign.workloads):
        place = f"workloads[{index}]"
        require(spec.reads + spec.removes <= 1, source, f"{place}.reads", "reads and removes add up to at most 1")
        for share in ("stable", "quorum"):
            certified = campaign.cluster.roster or not getattr(spec, share)
            require(certified, source, f"{place}.{share}", "needs cluster.roster = true")
        removes = WORKLOADS[spec.type].removes or not spec.removes
        require(removes, source, f"{place}.removes", f"must be 0: a {spec.type} has no such operation")
        check_nodes(correct if spec.nodes is None else spec.nodes, correct, source, f"{place}.nodes")
    named: dict[str, str] = {}
    objects = []
    for index, spec in enumerate(campaign.workloads):
        first = spec.object or f"{spec.type}{index}"
        names = [first, *(f"{first}-{number}" for number in range(2, spec.objects + 1))]
        for name in names:
            check_object(name, named, source, f"workloads[{index}].object")
            named[name] = spec.type
        objects.append(tuple(ObjectEntry(name=name, type=spec.type) for name in names))
    return objects


def _faults(
    campaign: Campaign, cluster: PlannedCluster, seed: int, load_ns: int, source: str
) -> tuple[PlannedFault, ...]:
    try:
        planned = compile_faults(
            campaign.faults, nodes=cluster.nodes, regions=cluster.regions, seed=seed, load_ns=load_ns
        )
    except FaultError as error:
        raise BadInput(source, error.place, error.message) from None
    _check_assumption(campaign, cluster, planned, source)
    return tuple(planned)


def _check_assumption(campaign: Campaign, cluster: PlannedCluster, planned: list[PlannedFault], source: str) -> None:
    """Refuse more nodes that lie or lose their disks than the claim allows.  A node that does both counts once."""
    liars, wiped = set(seats_of(planned)), wiped_by(planned)
    allowed = campaign.assumes.byzantine_and_wiped_max
    allowed = cluster.faulty if allowed is None else allowed
    place = "assumes.byzantine_and_wiped_max"
    require(0 <= allowed <= cluster.nodes, source, place, f"is not in 0 .. {cluster.nodes}")
    count = len(liars | wiped)
    said = f"the faults wipe {len(wiped)} nodes and make {len(liars)} lie, the claim rests on at most {allowed}"
    require(count <= allowed, source, place, said)
    require(len(liars) < cluster.nodes, source, "faults", "every node is Byzantine: at least one must be correct")


def _core(campaign: Campaign, correct: tuple[int, ...], source: str) -> tuple[int, ...]:
    drawn = any(isinstance(one, ByzantineSpec) and one.pick is not None for one in campaign.faults)
    said = "cannot be named if the seed draws the Byzantine nodes: with some seed, one of them would be in the core"
    require(campaign.core is None or not drawn, source, "core", said)
    core = correct if campaign.core is None else tuple(sorted(campaign.core))
    check_nodes(core, correct, source, "core")
    return core


def _operations(
    campaign: Campaign, objects: list[tuple[ObjectEntry, ...]], nodes: tuple[int, ...], seed: int, load_ns: int
) -> tuple[PlannedOperation, ...]:
    operations: list[PlannedOperation] = []
    working_ns = load_ns - int(campaign.load.quiet_s * SECOND)
    for index, (spec, entries) in enumerate(zip(campaign.workloads, objects, strict=True)):
        operations += plan_workload(
            spec,
            index=index,
            objects=entries,
            nodes=spec.nodes or nodes,
            seed=seed,
            load_ns=working_ns,
            first_id=len(operations),
        )
    operations = in_requests(operations, seed=seed)
    hot = [(entries[0], spec.nodes or nodes) for spec, entries in zip(campaign.workloads, objects, strict=True)]
    operations += plan_large_request(hot, seed=seed, load_ns=working_ns, first_id=len(operations))
    operations += plan_digests(
        nodes=nodes,
        interval_ns=int(campaign.load.digest_interval_ms * MILLISECOND),
        load_ns=load_ns,
        first_id=len(operations),
    )
    return tuple(sorted(operations, key=lambda operation: (operation.at_ns, operation.id)))


def _checks(campaign: Campaign, liars: tuple[int, ...]) -> tuple[CheckEntry, ...]:
    """Return the checks that the campaign names, and the usual checks for a run like this."""
    run = Run(
        types=frozenset(spec.type for spec in campaign.workloads),
        roster=campaign.cluster.roster,
        byzantine=bool(liars),
        stable=any(spec.stable for spec in campaign.workloads),
        observe=frozenset(campaign.cluster.observe),
    )
    asked = tuple(CheckEntry(check.name, check.options) for check in campaign.checks)
    named = {entry.name for entry in asked}
    usual = [CheckEntry(name, one.usual_options(run)) for name, one in CHECKERS.items() if one.usual(run)]
    return (*asked, *(entry for entry in usual if entry.name not in named))
