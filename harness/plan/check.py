"""Checks that the parts of a plan fit together, for new plans and for stored ones.

The limits of a single field stand at the field, in `campaign` and `plan`.  `claim` checks what a plan claims.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from math import inf

from faults.kinds.join import Join
from faults.kinds.leave import Leave
from faults.kinds.small_frames import SmallFrames
from faults.planned import At, Trigger
from harness.plan import limits
from harness.plan.claim import check_claim, check_required
from harness.plan.custom import workload_of
from harness.plan.members import MEMBERS
from harness.plan.method_calls import is_method_call, read_arguments
from harness.plan.observation import OBSERVATIONS, observation_named
from harness.plan.plan import (
    Plan,
    PlannedCluster,
    PlannedOperation,
    byzantine_seats,
    fault_nodes,
    link_limit,
    requests_of,
)
from harness.plan.start_date import EDITED_DATE_MAX, UNIX_EPOCH
from harness.plan.workloads import WORKLOADS
from harness.support.errors import BadInput, require

ASKS = ("read", "digest")
RESERVED = ("digest", "certificate")
"""Checkers know these actions by their names alone, so a workload cannot have them."""


def check_plan(plan: Plan, source: str) -> None:
    """Raise BadInput with `source` and the place if no run could carry out the plan or confirm its claim."""
    check_name(plan.campaign, limits.CAMPAIGN_NAME_BYTES_MAX, source, "campaign")
    require(bool(plan.shows.strip()), source, "shows", "is empty: say in one sentence what the campaign shows")
    require(plan.adapter in OBSERVATIONS, source, "adapter", f"is one of {', '.join(OBSERVATIONS)}")
    is_valid_date = UNIX_EPOCH <= plan.start_date <= EDITED_DATE_MAX
    require(is_valid_date, source, "start_date", f"is not in {UNIX_EPOCH} .. {EDITED_DATE_MAX}")
    named: set[str] = set()
    for index, entry in enumerate(plan.objects):
        check_object(entry.name, named, source, f"objects[{index}].name")
        named.add(entry.name)
        said = f'no type "{entry.type}"; one of {", ".join(WORKLOADS)}'
        require(entry.type in WORKLOADS or bool(entry.workload), source, f"objects[{index}].type", said)
    liars = byzantine_seats(plan)
    correct = [node for node in range(plan.cluster.nodes) if node not in liars]
    check_cluster(plan.cluster, source)
    check_nodes(plan.core, correct, source, "core")
    in_order = [node for role in plan.roles for node in role.nodes] == list(range(plan.cluster.nodes))
    require(in_order or not plan.roles, source, "roles", "must have all nodes of the cluster, each once and in order")
    _check_operations(plan, correct, source)
    _check_faults(plan, source)
    least = min(link_limit(plan.faults) or inf, limits.FRAME_BYTES.ge or 0)
    require(plan.cluster.frame_bytes_max >= least, source, "cluster.frame_bytes_max", f"is at least {least}")
    check_required(plan.requires, source, "requires")
    check_claim(plan, source)
    observation_named(plan.adapter).check(plan, source)


def check_name(name: str, bytes_max: int, source: str, place: str) -> None:
    """Refuse a name that is empty or has more than `bytes_max` bytes.

    Bytes are counted, because a name becomes that of a directory or is sent to every node.
    """
    fits = name.strip() and len(name.encode()) <= bytes_max
    require(bool(fits), source, place, f"is empty, or has more than {bytes_max} bytes")


def check_object(name: str, others: Collection[str], source: str, place: str) -> None:
    """Refuse the name of an object if it is empty, too long, or one of `others`."""
    check_name(name, limits.NAME_BYTES_MAX, source, place)
    require(name not in others, source, place, f'"{name}" is taken by another object')


def check_nodes(named: Collection[int], correct: Collection[int], source: str, place: str) -> None:
    """Refuse `named` unless it lists one or more correct nodes, each once."""
    fits = named and len(set(named)) == len(named) and set(named) <= set(correct)
    require(bool(fits), source, place, f"is {list(named)}; name some of the correct nodes {list(correct)}, each once")


def check_cluster(cluster: PlannedCluster, source: str, *, network: str = "cluster.network") -> None:
    """Refuse a cluster whose fields do not fit together.  `network` is the place that errors give for the network."""
    nodes, faulty, fanout = cluster.nodes, (cluster.nodes - 1) // 3, max(1, cluster.nodes - 1)
    said = f"{cluster.faulty} of {nodes} nodes: two quorums of n - f share a correct node only if f <= {faulty}"
    require(cluster.faulty <= faulty, source, "cluster.faulty", said)
    require(cluster.fanout <= fanout, source, "cluster.fanout", f"{cluster.fanout} is not in 1 .. {fanout}")
    if cluster.seeds:
        check_nodes(cluster.seeds, range(nodes), source, "cluster.seeds")
    once = len(set(cluster.observe)) == len(cluster.observe)
    require(once, source, "cluster.observe", "names each at most once")
    named = sum(bool(region.strip()) for region in cluster.regions)
    fits = len(cluster.regions) == nodes and named in (0, nodes)
    require(fits, source, "cluster.regions", f"names {named} of {nodes} nodes; name a region for each, or none")
    for index, one in enumerate(cluster.network.between):
        for field, region in (("source", one.source), ("target", one.target)):
            said = f'no node is in region "{region}"; one of {", ".join(sorted(set(cluster.regions)))}'
            require(region in cluster.regions, source, f"{network}.between[{index}].{field}", said)


def _check_operations(plan: Plan, correct: Sequence[int], source: str) -> None:
    types = {"": "", **{entry.name: entry.type for entry in plan.objects}}
    asked, ids = set(correct), set[int]()
    for index, operation in enumerate(plan.operations):
        place = f"operations[{index}]"
        if operation.node not in asked:
            raise BadInput(source, f"{place}.node", f"is {operation.node}; the correct nodes are {correct}")
        if operation.again is not None and (operation.again not in asked or operation.action in ASKS):
            raise BadInput(source, f"{place}.again", f"is only for writes, and one of the correct nodes {correct}")
        wrong = wrong_field(operation, types, plan)
        if wrong is not None:
            raise BadInput(source, f"{place}.{wrong[0]}", wrong[1])
        if operation.id in ids:
            raise BadInput(source, f"{place}.id", f"{operation.id} is another operation's")
        if operation.at_ns >= plan.load_ns:
            raise BadInput(source, f"{place}.at_ns", f"is after the load, which ends at {plan.load_ns}")
        ids.add(operation.id)
    for request in requests_of(plan.operations):
        first = request[0]
        if len(request) > 1 and any(_common(one) != _common(first) or one.action in ASKS for one in request):
            said = "the writes of one request have the same client, nodes, time and level"
            raise BadInput(source, f"operations[{plan.operations.index(first)}].request", said)


def _common(one: PlannedOperation) -> tuple[object, ...]:
    """Return what all writes of one request have in common."""
    return one.request, one.client, one.node, one.again, one.at_ns, one.level


def wrong_field(operation: PlannedOperation, types: dict[str, str], plan: Plan) -> tuple[str, str] | None:
    """Return (field, problem) if a field of `operation` does not fit the others, else None."""
    name, action = operation.object, operation.action
    if name not in types:
        return "object", f'no object "{name}"; one of {", ".join(filter(None, types))}'
    if operation.type != types[name]:
        return "type", f'is "{types[name]}" for the object "{name}"'
    if name and operation.type not in WORKLOADS:
        return _wrong_field_of_other_type(operation, plan)
    if not name and is_method_call(action):
        return _wrong_arguments(operation.value)
    if name:
        writes = WORKLOADS[operation.type].writes
        reads: tuple[str, ...] = ("read",)
        read_levels: tuple[str, ...] = ("local", "quorum")
    else:  # a question to the node, and to no object
        writes = {}
        reads = (*observation_named(plan.adapter).questions, MEMBERS, "leader", "(ready)")
        read_levels = ("local",)
    if action not in reads and action not in writes:
        return "action", f'no action "{action}"; one of {", ".join([*writes, *reads])}'
    levels = ("local", "stable") if action in writes else read_levels
    if operation.level not in levels:
        return "level", f'of "{action}" is one of {", ".join(levels)}'
    if operation.level != "local" and not plan.cluster.roster:
        return "level", "needs cluster.roster = true"
    argument = writes.get(action)
    if operation.seen is not None:
        if argument is None or not argument.from_read or operation.value is not None:
            return "seen", "stands in place of a value, where a client names what it has read"
    elif argument is None:
        if operation.value is not None:
            return "value", f'"{action}" has none'
    elif not argument.fits(operation.value):
        # A stand-in may allow more, as a delta of 0 for a Maelstrom program.
        entry = next(entry for entry in plan.objects if entry.name == name)
        if not workload_of(entry).writes[action].fits(operation.value):
            return "value", argument.rule
    return None


def _wrong_arguments(value: object) -> tuple[str, str] | None:
    if not isinstance(value, str | None):
        return "value", "is a string with the method's arguments"
    try:
        read_arguments(value or "")
    except ValueError as error:
        return "value", str(error)
    return None


def _wrong_field_of_other_type(operation: PlannedOperation, plan: Plan) -> tuple[str, str] | None:
    """The actions and values of a type that is no CRDT are free."""
    if operation.action in RESERVED:
        return "action", f'"{operation.action}" is an action of the harness; choose another name'
    if operation.seen is not None:
        entries = (entry for entry in plan.objects if entry.name == operation.object)
        if not any(entry.imported or workload_of(entry).chooses for entry in entries):  # reading a plan imports nothing
            return "seen", "is only for a workload with `chooses`"
    if operation.level != "local" or operation.request is not None:
        return "level", "request is only for CRDT types, and so are other levels than local"
    return None


def _check_faults(plan: Plan, source: str) -> None:
    nodes = plan.cluster.nodes
    ids: set[str] = set()
    for index, planned in enumerate(plan.faults):
        place = f"faults[{index}]"
        if planned.id in ids:
            raise BadInput(source, f"{place}.id", f'"{planned.id}" is another fault\'s')
        ids.add(planned.id)
        if isinstance(planned.fault, Join | SmallFrames) and planned.start != At(0):
            raise BadInput(source, f"{place}.start", "is 0: this fault holds from the beginning")
        if isinstance(planned.fault, Leave) and set(planned.fault.nodes) & set(plan.core):
            raise BadInput(source, "core", f"has a node that leaves by {planned.id}")
        if isinstance(planned.start, At) and planned.start.at_ns >= plan.load_ns:
            raise BadInput(source, f"{place}.start", "is after the load")
        for node in [*fault_nodes(planned), *([planned.start.node] if isinstance(planned.start, Trigger) else [])]:
            if not 0 <= node < nodes:
                raise BadInput(source, place, f"no node {node}; nodes are 0 to {nodes - 1}")
