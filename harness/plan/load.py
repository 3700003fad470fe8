"""Makes the load: every operation of every client, with its time.

The load is open-loop: the start of each operation is planned.  A slow answer only delays the next operations of the
same client.  A closed load has a rate that the clients need not reach, so each sends when it has its last answer.  Its
operations are planned, too, which keeps the run bounded and lets shrinking delete them.

Each client has its own random streams, so a change in one workload does not change the operations of the others.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import count, islice
from operator import attrgetter
from random import Random

from msgspec import UNSET
from msgspec.structs import replace

from checkers.history import Element, Level, ObjectEntry
from faults.streams import stream
from harness.plan.campaign import WorkloadSpec
from harness.plan.custom import workload_named
from harness.plan.plan import PlannedOperation
from harness.plan.workloads import WORKLOADS
from harness.plan.workloads.elements import elements, padded
from harness.plan.workloads.workload import Draft, Workload, as_json
from harness.support.errors import BadInput, require
from harness.support.named import describe

MOVES = 0.15
"""The share of the operations that a client sends to a random node instead of its own."""
RETRIES = 0.5
"""The share of the writes that a client sends again if the outcome is unknown."""
VALUES_APART = 10**9
"""A user's workload gets unique integers as values.  Those of two workloads are so far apart."""
NUMBERS_APART = 10**7
"""The same for the numbers that `arrange` gets."""
SKEW = 3
"""Of three objects, the first gets 69 % of the operations."""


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
) -> list[PlannedOperation]:
    """Return the operations of workload number `index` on its objects, by time.

    The clients are spread over `nodes`, and take the spec's `route`.  The first objects get most of the operations.
    """
    clients = spec.clients or len(nodes)
    workload = workload_named(spec.type)
    as_elements = spec.type in WORKLOADS and not integers
    gap_ns = 1e9 * clients / spec.rate
    owned = {node: [key for key in objects if workload.may_write(node, key.name)] for node in nodes if workload.owned}
    route = spec.route or "move"
    if workload.stays or (route == "leader" and workload.owned):
        route = "stay"
    planned: list[PlannedOperation] = []
    for client in range(clients):
        random = stream(seed, "workload", index, client)
        levels = stream(seed, "levels", index, client)
        moves = stream(seed, "moves", index, client)
        places = stream(seed, "objects", index, client)
        values: Iterator[Element] = count(index * VALUES_APART + client + 1, clients)
        if spec.value_bytes:
            values = padded(values, spec.value_bytes, stream(seed, "padding", index, client))
        elif as_elements:
            values = elements(client, clients, stream(seed, "elements", index, client), long=long_strings)
        operations = _drafts(workload, spec, random, values)
        at, first = 0.0 if spec.lockstep else random.random() * gap_ns, len(planned)
        own = nodes if route == "move" else [nodes[client % len(nodes)]]
        while at < load_ns and (draft := next(operations, None)):
            action, value, seen = draft
            if spec.writers and client % len(nodes) < len(nodes) - spec.writers and not workload.is_read(action, value):
                at += gap_ns
                continue
            node, again = _nodes(client, action, own, moves)
            choice = owned[node] if owned and not workload.is_read(action, value) else objects
            if workload.drains and action in workload.final_reads:
                choice = choice[::2]
            name = choice[int(places.random() ** SKEW * len(choice))].name
            if len(planned) > first and workload.continues_turn(action):
                node, name = planned[-1].node, planned[-1].object
            planned.append(
                PlannedOperation(
                    id=0,
                    at_ns=int(at),
                    client=f"w{index}c{client}",
                    node=node,
                    object=name,
                    type=objects[0].type,
                    action=action,
                    value=value,
                    seen=seen,
                    level=_level(spec, action, levels) if objects[0].type in WORKLOADS else "local",
                    again=again if as_elements else None,  # a user's checker need not expect repeats
                    leader=route == "leader" or UNSET,
                    closed=spec.closed or UNSET,
                )
            )
            at += gap_ns if spec.lockstep else gap_ns * (0.5 + random.random())
    planned.sort(key=attrgetter("at_ns"))
    planned = _arranged(planned, workload, spec, count(index * NUMBERS_APART + 1))
    return [replace(one, id=first_id + number) for number, one in enumerate(planned)]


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


def _drafts(workload: Workload, spec: WorkloadSpec, random: Random, values: Iterator[Element]) -> Iterator[Draft]:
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
