"""Makes the load: every operation of every client, with its time.

The load is open-loop: the start of each operation is planned.  A slow answer only delays the next operations of the
same client.  In a run that judges latency, it need not even do that, because spare clients can take them.
A closed load has a rate that the clients need not reach, so each sends when it has its last answer.  Its operations
are planned, too, which keeps the run bounded and lets shrinking delete them.

Each client has its own random streams, so a change in one workload does not change the operations of the others.

Elements are numbers, digits as text, long strings and Unicode, as far as the subject takes them.  All clients add and
remove a few shared elements, so that their writes conflict.  Some requests have up to eight writes, and one request
comes near the size limit.

A load can hide the losses that it should show.  The next write to a register replaces a lost one, and a dequeue of
unknown outcome may have taken a lost message.  With `keep_evidence`, the objects therefore take the writes in turn, so
the last write of each turn stays until the final reads.  A queue instead gets no dequeue near a fault.

For the same reason, the bundled swarms often send writes to registers as `cas`, if the subject has it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import count, islice
from operator import attrgetter
from random import Random
from typing import Any

from msgspec import UNSET
from msgspec.structs import replace

from checkers.effects import effects_of
from checkers.evidence.spans import FOREVER, Span
from checkers.history import Element, Level, ObjectEntry
from faults.kinds import acts_like
from faults.planned import At, PlannedFault
from faults.streams import stream
from harness.plan.campaign import WorkloadSpec
from harness.plan.custom import workload_named
from harness.plan.plan import PlannedOperation
from harness.plan.session_keys import SessionKeys
from harness.plan.workloads import WORKLOADS
from harness.plan.workloads.elements import elements, padded
from harness.plan.workloads.workload import NUMBERS_APART, VALUES_APART, Draft, Workload, as_json
from harness.support.errors import BadInput, require
from harness.support.named import describe, is_reference

MOVES = 0.15
"""The share of the operations that a client sends to a random node instead of its own."""
RETRIES = 0.5
"""The share of the writes that a client sends again if the outcome is unknown."""
SKEW = 3
"""Of three objects, the first gets 69 % of the operations."""
NEAR_A_FAULT = 0.03
"""For this share of the load before a fault, a request may still be in flight.  So long after it, nodes recover."""


def plan_workload(
    spec: WorkloadSpec,
    *,
    index: int,
    objects: Sequence[ObjectEntry],
    nodes: tuple[int, ...],
    seed: int,
    load_ns: int,
    first_id: int,
    long_strings: bool = True,
    integers: bool = False,
    faults: Sequence[PlannedFault] = (),
    any_client: bool = False,
) -> list[PlannedOperation]:
    """Return the operations of workload number `index` on its objects, by time.

    The clients are spread over `nodes`, and take the spec's `route`.  The first objects get most of the operations.
    """
    workload = workload_named(spec.type)
    as_elements = spec.type in WORKLOADS and not integers
    load = _Load(spec, workload, index, objects, nodes, seed, load_ns, as_elements, long_strings)
    planned = [op for client in range(load.clients) for op in load.operations_of(client)]
    if spec.keep_evidence and workload.drains:  # a dequeue that gets no answer would excuse a lost message
        risky = _risky_times(faults, load_ns)
        planned = [op for op in planned if op.action not in workload.final_reads or not _within(op.at_ns, risky)]
    planned.sort(key=attrgetter("at_ns"))
    planned = _arranged(planned, workload, spec, count(index * NUMBERS_APART + 1))
    return [replace(op, id=first_id + number, any_client=any_client or UNSET) for number, op in enumerate(planned)]


def can_have_spare_clients(spec: WorkloadSpec) -> bool:
    """Whether the workload leaves the number of its clients open, and no request depends on its client's last one."""
    workload = workload_named(spec.type)
    keeps_order = workload.sessions or workload.stays or workload.turn is not None or is_reference(spec.type)
    return spec.clients is None and not (spec.closed or spec.lockstep or keeps_order)


@dataclass
class _Load:
    """Draws the operations of one workload, client by client.

    Each client has a random stream for each decision.  So a change to one decision does not shift the others.
    """

    spec: WorkloadSpec
    workload: Workload
    index: int
    objects: Sequence[ObjectEntry]
    nodes: tuple[int, ...]
    seed: int
    load_ns: int
    as_elements: bool
    """Whether the values are elements of a CRDT type, and not unique integers."""
    long_strings: bool

    def __post_init__(self) -> None:
        self.clients = self.spec.clients or len(self.nodes)
        self._owned_by: dict[int, list[ObjectEntry]] = {}
        if self.workload.owned:
            for node in self.nodes:
                self._owned_by[node] = [key for key in self.objects if self.workload.may_write(node, key.name)]

    def operations_of(self, client: int) -> Iterator[PlannedOperation]:
        """Yield the client's operations by time, without ids."""
        spec, workload = self.spec, self.workload
        random = self._stream("workload", client)
        levels = self._stream("levels", client)
        moves = self._stream("moves", client)
        places = self._stream("objects", client)
        drafts = drafts_of(workload, spec, random, self._values(client))
        keys = SessionKeys([entry.name for entry in self.objects], client, self.clients, places)
        route = self._route()
        home = client % len(self.nodes)
        reachable = self.nodes if route == "move" else [self.nodes[home]]
        may_write = not spec.writers or home >= len(self.nodes) - spec.writers
        type = self.objects[0].type
        gap_ns = 1e9 * self.clients / spec.rate
        at_ns = 0.0 if spec.lockstep else random.random() * gap_ns
        previous: PlannedOperation | None = None
        while at_ns < self.load_ns and (draft := next(drafts, None)):
            action, value, seen = draft
            if not may_write and not workload.is_read(action, value):
                at_ns += gap_ns
                continue
            node, again = _nodes(client, action, reachable, moves)
            name = self._object_for(action, value, node, at_ns, places, keys)
            if previous is not None and workload.continues_turn(action):
                node, name = previous.node, previous.object
            previous = PlannedOperation(
                id=0,
                at_ns=int(at_ns),
                client=f"w{self.index}c{client}",
                node=node,
                object=name,
                type=type,
                action=action,
                value=value,
                seen=seen,
                level=_level(spec, action, levels) if type in WORKLOADS else "local",
                again=again if self.as_elements else None,  # a user's checker need not expect repeats
                leader=route == "leader" or UNSET,
                closed=spec.closed or UNSET,
            )
            yield previous
            at_ns += gap_ns if spec.lockstep else gap_ns * (0.5 + random.random())

    def _stream(self, decision: str, client: int) -> Random:
        return stream(self.seed, decision, self.index, client)

    def _route(self) -> str:
        if self.workload.stays:
            return "stay"
        if self.spec.route == "leader" and self.workload.owned:  # only its owner may write a key
            return "stay"
        if self.spec.route:
            return self.spec.route
        return "stay" if self.workload.sessions else "move"

    def _values(self, client: int) -> Iterator[Element]:
        unique = count(self.index * VALUES_APART + client + 1, self.clients)
        if self.spec.value_bytes:
            return padded(unique, self.spec.value_bytes, self._stream("padding", client))
        if self.as_elements:
            return elements(client, self.clients, self._stream("elements", client), long=self.long_strings)
        return unique

    def _object_for(self, action: str, value: Any, node: int, at_ns: float, places: Random, keys: SessionKeys) -> str:
        spec, workload = self.spec, self.workload
        candidates = self.objects
        if self._owned_by and not workload.is_read(action, value):
            candidates = self._owned_by[node]
        if workload.drains and action in workload.final_reads:  # every second queue keeps its messages for the drain
            candidates = candidates[::2]
        skewed = places.random() ** SKEW  # drawn even if unused, because `keys` shares this stream
        if spec.keep_evidence and not workload.drains:
            back = skewed if workload.is_read(action, value) else 0.0
            return _in_turn(candidates, at_ns / self.load_ns, back=back).name
        if workload.sessions and len(self.objects) > 1 and not spec.value_bytes:
            return keys.next(reads=workload.is_read(action, value))
        return candidates[int(skewed * len(candidates))].name


def _in_turn(objects: Sequence[ObjectEntry], progress: float, *, back: float) -> ObjectEntry:
    """Return the object whose turn it is after this share of the load, or one that lies a share `back` before it."""
    turn = int(progress * len(objects))
    return objects[turn - int(back * (turn + 1))]


def _risky_times(faults: Sequence[PlannedFault], load_ns: int) -> list[Span]:
    """Return the times in which a request may get no answer because a fault stops nodes or cuts links."""
    margin_ns = int(NEAR_A_FAULT * load_ns)
    spans = []
    for planned in faults:
        effects = effects_of(acts_like(planned.fault))
        if isinstance(planned.start, At) and (effects.may_stop or effects.cuts):
            end_ns = planned.start.at_ns + (planned.duration_ns or FOREVER)
            spans.append(Span(planned.start.at_ns - margin_ns, end_ns + margin_ns))
    return spans


def _within(at_ns: int, spans: Sequence[Span]) -> bool:
    return any(begin <= at_ns <= end for begin, end in spans)


def _arranged(
    planned: list[PlannedOperation], workload: Workload, spec: WorkloadSpec, numbers: Iterator[int]
) -> list[PlannedOperation]:
    """Return the operations with the values that the workload gives them when it sees all clients.  Raises BadInput."""
    if workload.arrange is None:
        return planned
    values = {}
    for name in dict.fromkeys(op.object for op in planned):
        drafts = [(op.action, op.value) for op in planned if op.object == name]
        try:
            found = list(islice(workload.arrange(drafts, numbers), len(drafts) + 1))
        except Exception as error:
            raise BadInput(spec.type, "arrange", describe(error)) from None
        require(len(found) == len(drafts), spec.type, "arrange", "must yield one value for each operation")
        values[name] = iter(as_json(found, spec.type))
    return [replace(op, value=next(values[op.object])) for op in planned]


def _nodes(client: int, action: str, nodes: Sequence[int], random: Random) -> tuple[int, int | None]:
    """Return the node that a client asks, and the node that it asks again if the outcome is unknown.

    The second is None if the client does not ask again.  Each client has a node of its own, and sometimes asks another.
    """
    moves, retries, there, later = random.random(), random.random(), random.random(), random.random()
    node = nodes[int(there * len(nodes))] if moves < MOVES else nodes[client % len(nodes)]
    return node, nodes[int(later * len(nodes))] if retries < RETRIES and action != "read" else None


def _level(spec: WorkloadSpec, action: str, random: Random) -> Level:
    draw = random.random()
    if action == "read":
        return "quorum" if draw < spec.quorum else "local"
    return "stable" if draw < spec.stable else "local"


def drafts_of(workload: Workload, spec: WorkloadSpec, random: Random, values: Iterator[Element]) -> Iterator[Draft]:
    """Yield the operations of one client.  Raises BadInput."""
    try:
        for draft in workload.operations(spec, random, values):
            if not (isinstance(draft, tuple) and len(draft) in (2, 3) and isinstance(draft[0], str)):
                raise BadInput(spec.type, "operations", f"yielded {draft!r:.60}, and not (action, value)")
            value = draft[1] if spec.type in WORKLOADS else as_json(draft[1], spec.type)
            yield draft[0], value, draft[2] if len(draft) == 3 else None
    except BadInput:
        raise
    except Exception as error:
        raise BadInput(spec.type, "operations", describe(error)) from None
