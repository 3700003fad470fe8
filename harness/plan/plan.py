"""A plan: one campaign with one seed, as plain data.

A plan contains every operation and every fault with its time or trigger.  To replay a run is to run its plan again.  To
shrink a plan is to delete entries.  This works because each entry is complete, and no entry refers to another by
position.  Plans are stored as JSON, and `stored_plan` reads them.

Times are integer nanoseconds since the start of the load.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from datetime import date
from typing import Annotated, Any, Literal

import msgspec
from msgspec import Meta

from checkers.history import CheckEntry, Deadline, Level, ObjectEntry
from faults.kinds.ambush import Ambush
from faults.kinds.byzantine import Byzantine
from faults.kinds.kind import NodesFault
from faults.kinds.liar import Liar
from faults.kinds.lie import Lie
from faults.kinds.link import Link
from faults.kinds.signer import Signer
from faults.kinds.small_frames import BYTES_MIN, SmallFrames
from faults.kinds.twins import Twins
from faults.kinds.upgrade import Version
from faults.kinds.wrong_key import WrongKey
from faults.planned import PlannedFault
from faults.roles import Role
from harness.plan import limits
from harness.plan.campaign import Expect, Network, NodeLimits, Observed, Strategy, Transport, Wiring
from harness.plan.commands import Commands
from harness.plan.limits import in_ns
from harness.plan.listed import ListedCases
from harness.plan.scheduling import Scheduling
from harness.plan.settings import Setting
from harness.plan.start_date import FIRST_DATE
from harness.plan.work import Events, WorkBudget

PLAN_FORMAT = 2
SCRIPT_SHOWS = "The steps of a test."
"""The field `shows` of each plan that a script has made."""
LATE_NS = 10 * limits.MILLISECOND
WOKE_LATE = "woke-late"
"""A node tells this event when its loop first wakes late."""


class PlannedOperation(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One operation of one client.

    `value` is the argument.  `seen` replaces it if the argument must be an element that the client has read.  `seen` is
    a number in [0, 1): the place of the element in the client's last read of the object.

    Writes with the same `request`, the id of the first of them, go to their node in one request.  If the outcome of a
    write is unknown, the client sends it again, once, to the node `again`.

    With `leader`, the operation goes to the node that leads at its start, and to `node` until a leader is known.  A
    `closed` one is not due at `at_ns`: this is only its earliest time.

    A `chained` write to a register is sent as a `cas` from the value that any client has seen last, once the subject
    has shown that it has `cas`.

    With `any_client`, a spare client sends the operation if its own client is busy.
    """

    id: Annotated[int, Meta(ge=0)]
    at_ns: Annotated[int, Meta(ge=0)]
    client: str
    node: int
    object: str
    type: str
    action: str
    value: Any = None
    seen: Annotated[float, Meta(ge=0, lt=1)] | None = None
    level: Level = "local"
    request: Annotated[int, Meta(ge=0)] | None = None
    again: int | None = None
    leader: bool | msgspec.UnsetType = msgspec.UNSET
    closed: bool | msgspec.UnsetType = msgspec.UNSET
    chained: bool | msgspec.UnsetType = msgspec.UNSET
    any_client: bool | msgspec.UnsetType = msgspec.UNSET


class PlannedCluster(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The cluster with all defaults filled in.  `regions` has one entry for each node."""

    nodes: Annotated[int, limits.NODES]
    faulty: Annotated[int, Meta(ge=0)]
    fanout: Annotated[int, Meta(ge=1)]
    strategy: Strategy
    gossip_interval_ns: Annotated[int, in_ns(limits.GOSSIP_INTERVAL_MS)]
    frame_bytes_max: Annotated[int, Meta(ge=BYTES_MIN, le=limits.FRAME_BYTES.le)]
    disk_sync_ns_max: Annotated[int, in_ns(limits.DISK_SYNC_MS)]
    regions: tuple[str, ...]
    network: Network
    transport: Transport = "quic"
    wiring: Wiring = "relayed"
    roster: bool = False
    gate_local_writes: bool = False
    probe_interval_ns: Annotated[int, in_ns(limits.PROBE_INTERVAL_MS)] = 200_000_000
    probe_misses: Annotated[int, limits.PROBE_MISSES] = 4
    observe: tuple[Observed, ...] = ()
    deadline_ns: Annotated[int, in_ns(limits.DEADLINE_S, limits.SECOND)] = 0
    limits: NodeLimits = NodeLimits()
    seeds: tuple[int, ...] = ()
    start_as: Version = "current"


class Machines(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """How the nodes' machines behave."""

    uneven_disks: bool = False
    """The seed draws which simulated disks are slow.  The others sync within 2 ms, so a slow one is far behind them."""
    any_wake_order: bool = False
    """After a pause, a simulated class serves its timers, its disk, its clients and each peer in a drawn order."""
    restart_after_disk_errors: bool = False
    """A node restarts when its disk works again, as by an operator.  A correct server may stay read-only until then."""
    late_loops: bool = False
    """A simulated event loop sometimes wakes up to LATE_NS late.  Shrinking turns this off if the anomaly stays."""


class LongWait(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A simulated run waits for a missing write until `for_ns` after the heal, or for so many simulated `events`."""

    for_ns: Annotated[int, Meta(ge=0, le=24 * 3600 * limits.SECOND)]
    events: Events


class Recovery(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """How a run ends.  A failed read after the heal is sent again, and each node gets a new write.

    The recovery and each failover end with each action of the load, on the keys that the load has used.
    """

    new_objects: bool = True
    """Whether the subject takes objects that the plan does not name."""
    operator: bool = False
    """Whether the subject has an adapter, which may have a function `recover`."""
    slower_polls: bool = False
    """Whether the nodes are compared ever more seldom while they differ."""
    idle_writers_max: Annotated[int, Meta(ge=1)] | msgspec.UnsetType = msgspec.UNSET
    """How many of the nodes that took no such write during the load get a new one.  Without a number, all do."""
    spare_operations: dict[str, tuple[tuple[str, Any, float | None], ...]] = {}
    """By a workload's name, the (action, value, seen) of the actions that its `example` lacks."""
    long_wait: LongWait | msgspec.UnsetType = msgspec.UNSET
    """Only with this field does a verdict tell lost writes from late ones, and from a system that is stuck."""


class Quiet(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A time without requests after the heal.  It replaces the wait for equal reads, which could repair a node."""

    for_ns: Annotated[int, in_ns(limits.DEADLINE_S, limits.SECOND)]
    rereads_ns: Annotated[int, in_ns(limits.DEADLINE_S, limits.SECOND)] = 0
    """For so long, the final reads are repeated while they differ or lack a write.  With 0, the first answers count."""


class Damage(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """What a kill can damage, and what may be lost by that."""

    files: tuple[str, ...]
    """The subject's `data_files`."""
    majority: bool
    """Whether a majority has each acknowledged write.  If not, a write may be lost with the files of its node."""


class SubjectKeys(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Keys of the subject's file when the plan was made.  A replay sees from them what the user has changed since."""

    timeout_s: Annotated[float, Meta(ge=0)]
    round_s: Annotated[float, limits.ROUND_S] | None
    durable: bool


class Plan(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """Everything that a backend and the runner need for one run.

    `fitted` says in words what was changed or left out for the subject and the backend.  JSON omits it if it is empty.
    The other defaults come from functions, so that JSON always has them.
    """

    format: int = msgspec.field(default_factory=lambda: PLAN_FORMAT)
    campaign: str
    shows: str
    seed: Annotated[int, Meta(ge=0, le=(1 << 63) - 1)]
    cluster: PlannedCluster
    load_ns: Annotated[int, in_ns(limits.LOAD_S, limits.SECOND)]
    operation_timeout_ns: Annotated[int, in_ns(limits.OPERATION_TIMEOUT_MS)]
    core: tuple[int, ...]
    objects: tuple[ObjectEntry, ...]
    operations: tuple[PlannedOperation, ...]
    faults: tuple[PlannedFault, ...]
    deadline: Deadline
    checks: tuple[CheckEntry, ...]
    expect: Expect
    requires: tuple[str, ...] = msgspec.field(default_factory=lambda: ())
    fitted: tuple[str, ...] = ()
    tolerates: tuple[str, ...] = ()
    """What the subject must claim to tolerate."""
    takes: tuple[str, ...] = ()
    """What the subject must take."""
    unsuited: str = ""
    """Why the campaign does not suit the subject's claim.  Such a plan is never run."""
    adapter: str = "mesh"
    machines: Machines = Machines()
    start_date: date = FIRST_DATE
    """The wall clocks of simulated nodes begin at its midnight.  Real nodes have the machine's clock."""
    recovery: Recovery | None = None
    """A script has none."""
    quiet: Quiet | None = None
    damage: Damage | None = None
    scheduling: Scheduling | None = None
    """Only a simulated program in any language has it."""
    punctual: bool = False
    """Whether the run judges latency.  The simulator then holds up no thread, and a real run notes our delays."""
    enough_ns: Annotated[int, in_ns(limits.LOAD_S, limits.SECOND)] | None = None
    """The load ends at this time, unless a budget for latency is missed and chance can explain that."""
    quick_set_up: bool = False
    """Whether a simulated program's slow disks are slow only during the load, and not in the set-up or afterwards."""
    quick_disks_after_load: bool = False
    """The same for the slow disks of a simulated class, which has no set-up."""
    awaits_backlog: bool = False
    """Whether the deadline begins again while the subject still answers requests for which we no longer wait.

    The final reads then also wait for a node that is still starting.
    """
    warm_up_ns: Annotated[int, Meta(ge=1)] | None = None
    """The load begins when a write has gone through the whole system, or after this time.  None is no such wait."""
    spares_disks: bool = False
    """Whether a power loss leaves the disk as a kill does.  Connections and clocks still lose their power."""
    kill_loses: Literal["nothing", "node", "cluster"] = "nothing"
    """Whose data may be gone when a process ends: that of its node, or that of all nodes."""
    may_stop_under_skew: bool = False
    """Whether a node that ends under a skew is started again, and has not crashed (`harness.backends.skew_stops`)."""
    may_fill_machine: bool = False
    """Whether the load is meant to take all that real nodes can give.  A full machine then shows no node that spins."""
    work: WorkBudget | None = None
    """What a simulated run may cause before it ends as a storm.  None is no limit."""
    invariants: tuple[str, ...] = ()
    """The subject's functions that the simulator calls after each step, as "module:function"."""
    decisions_every_ns: Annotated[int, Meta(ge=limits.MILLISECOND)] | None = None
    """How often the correct nodes are asked what they have decided.  With None, they are never asked."""
    python_path: tuple[str, ...] = ()
    """The directories with the modules that the plan names.  It is empty if the plan names none."""
    roles: tuple[Role, ...] = ()
    """The subject's roles with their nodes.  It is empty if the campaign chooses the number of nodes."""
    keeps_size: bool = False
    """Whether the subject's quorums need 3f + 1 nodes, so that a failure on fewer nodes would show no bug."""
    log_groups: tuple[tuple[str, ...], ...] = ()
    """The logs that one request to a Maelstrom program names together."""
    commands: Commands | None = None
    """The first and the final test command, if the load consists of test commands."""
    absent_actions: tuple[str, ...] = ()
    """The optional actions that were left out of the load, because the subject lacks them."""
    subject_deadline_ns: Annotated[int, in_ns(limits.DEADLINE_S, limits.SECOND)] | None = None
    """The `deadline_s` of the subject's file when the plan was made, if it is known."""
    subject_keys: SubjectKeys | None = None
    """The same for the other keys that a run may advise."""
    settings: tuple[Setting, ...] = ()
    waits: bool = False
    """Whether some simulated nodes of the reference mesh wait for their peers during the load, for the audit."""
    fault_writes: dict[str, tuple[tuple[str, Any, float | None], ...]] = {}
    """By object, the (action, value, seen) of writes for reactive faults: `harness.run.reactive.workload_requests`."""
    listed: ListedCases | None = None
    """The cases from the list of partial faults that its faults stand for."""
    corrections: tuple[Literal["all", "disks"], ...] = ()
    """Which parts of the simulator were corrected since this plan last ran.  The reader of stored plans sets it."""

    @property
    def takers(self) -> tuple[int, ...]:
        """The nodes to which a script sends its load.  A Byzantine node's answers would prove nothing."""
        if not self.roles:
            return self.core
        byzantine = byzantine_seats(self)
        loaded = (node for role in self.roles if role.load for node in role.nodes)
        return tuple(node for node in loaded if node not in byzantine) or self.core

    @property
    def electable(self) -> int:
        """The leader is one of the first so many nodes."""
        return len(self.roles[0].nodes) if self.roles else self.cluster.nodes

    @property
    def is_open(self) -> bool:
        """Whether a script adds operations and faults during the run.  Any fault may then come."""
        return not self.objects and not self.operations


def byzantine_seats(plan: Plan) -> tuple[int, ...]:
    """Return the nodes that are Byzantine at some time, ascending.  They count as faulty for the whole run."""
    return seats_of(plan.faults)


def seats_of(faults: Iterable[PlannedFault]) -> tuple[int, ...]:
    """Return the nodes that these faults make Byzantine, ascending."""
    faults = tuple(faults)
    links = [planned.fault for planned in faults if isinstance(planned.fault, Link) and planned.fault.byzantine]
    senders = {source for fault in links for source, _ in fault.links}
    return tuple(sorted(senders.union(nodes_under((Byzantine, Twins, WrongKey, Signer), faults), liar_seats(faults))))


def liar_seats(faults: Iterable[PlannedFault]) -> tuple[int, ...]:
    """Return the nodes whose messages these faults change and sign, ascending."""
    liars: set[int] = set()
    for planned in faults:
        fault = planned.fault
        if isinstance(fault, Lie | Ambush):
            liars.update(fault.liars)
        elif isinstance(fault, Liar) and not fault.rehearsal:
            liars.update(fault.nodes)
    return tuple(sorted(liars))


def hooked_nodes(faults: Collection[PlannedFault]) -> tuple[int, ...]:
    """Return the nodes whose hooks a run calls: the liars, and the correct nodes of a rehearsal."""
    return tuple(sorted({*liar_seats(faults), *nodes_under(Liar, faults)}))


def strategy_seats(plan: Plan) -> tuple[int, ...]:
    """Return the Byzantine nodes that run `faults.byzantine` instead of the subject, ascending."""
    return nodes_under(Byzantine, plan.faults)


def nodes_under(
    kind: type[NodesFault] | tuple[type[NodesFault], ...], faults: Iterable[PlannedFault]
) -> tuple[int, ...]:
    """Return the nodes of all faults of these kinds, ascending."""
    return tuple(sorted({node for one in faults if isinstance(one.fault, kind) for node in one.fault.nodes}))


def nodes_at_risk(kind: type[NodesFault] | tuple[type[NodesFault], ...], plan: Plan) -> tuple[int, ...]:
    """Return the nodes that faults of these kinds may hit.  A fault at the leader may hit any."""
    if any(one.leader and isinstance(one.fault, kind) for one in plan.faults):
        return tuple(range(plan.cluster.nodes))
    return nodes_under(kind, plan.faults)


def link_limit(faults: Iterable[PlannedFault]) -> int | None:
    """Return the size of the largest frame that links carry; None without the fault `small-frames`."""
    return min((planned.fault.bytes for planned in faults if isinstance(planned.fault, SmallFrames)), default=None)


def requests_of(operations: Iterable[PlannedOperation]) -> list[list[PlannedOperation]]:
    """Group the operations by the request that sends them.  Most requests have one operation."""
    requests: dict[int, list[PlannedOperation]] = {}
    for one in operations:
        requests.setdefault(one.id if one.request is None else one.request, []).append(one)
    return [*requests.values()]


def encode_plan(plan: Plan) -> bytes:
    """Return the plan as indented JSON.  Equal plans give equal bytes."""
    return msgspec.json.format(msgspec.json.encode(plan), indent=1) + b"\n"


def fault_nodes(planned: PlannedFault) -> list[int]:
    """Return every node that a fault names, ascending."""
    return planned.fault.touches()
