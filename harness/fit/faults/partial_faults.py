"""Gives a plan of the bundled campaign `partial-faults` the cases of its seed, and their load.

`faults.partial` has the list.  This step comes after fitting, because the list depends on the final cluster, and on
the faults that are possible there.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from operator import attrgetter

from msgspec.structs import replace

from faults.partial.cases import ROW_OF, Cluster, Kind
from faults.partial.episodes import Episode, draw_episodes
from faults.partial.runs import list_of
from faults.roles import Role
from faults.streams import stream
from harness.plan.listed import ListedCase, ListedCases
from harness.plan.observation import observation_named
from harness.plan.plan import Plan, PlannedOperation
from harness.plan.sparse_load import SparseLoad
from harness.plan.writable import usable_at_any_time
from harness.subjects.subject import Subject

ROUNDS = 100
"""The load in the campaign's file has so many rounds, which is more than any run needs.  Fitting scales it."""
LOADS = {"one write": 2, "few writes": 3, "steady": 1}
"""The weights with which an episode draws its load.  The steady one is that of the campaign's file."""
NO_CASES = "the cluster has no links that a fault may hit"


def with_listed_cases(plan: Plan, subject: Subject, can_do: Callable[[str], bool]) -> Plan:
    roles = plan.roles or (Role(name="", nodes=tuple(range(plan.cluster.nodes))),)
    kinds = tuple(kind for kind in ROW_OF if _is_possible(kind, subject, can_do))
    cluster = Cluster(roles, kinds, has_leader="leader" in subject.offers and len(roles[0].nodes) > 1)
    cases = list_of(cluster)
    if not cases.length:
        return replace(plan, unsuited=plan.unsuited or NO_CASES)
    round_ns = plan.load_ns // ROUNDS
    numbered = [(number, cases.cases[number]) for number in cases.run_of(plan.seed).numbers]
    episodes = draw_episodes(numbered, cluster, plan.seed, round_ns)
    faults = [fault for episode in episodes for fault in (*episode.faults, *episode.other_faults)]
    listed = [ListedCase(episode.number, tuple(fault.id for fault in episode.faults)) for episode in episodes]
    operations = _load(plan, episodes, round_ns, to_leader=subject.route == "leader")
    plan = replace(
        plan,
        load_ns=episodes[-1].end_ns,
        faults=tuple(sorted(faults, key=attrgetter("start.at_ns"))),
        listed=ListedCases(cluster, tuple(listed)),
    )
    return _with_operations(plan, operations)


def _is_possible(kind: Kind, subject: Subject, can_do: Callable[[str], bool]) -> bool:
    row = ROW_OF[kind]
    return can_do(row.name) and (row.claim is None or row.claim.word in subject.tolerates)


def _load(plan: Plan, episodes: Sequence[Episode], round_ns: int, *, to_leader: bool) -> list[PlannedOperation]:
    """Objects that do not take any request at any time, such as locks and queues, keep their steady load."""
    objects = usable_at_any_time(plan)
    names = {entry.name for entry in objects}
    steady = [operation for operation in plan.operations if operation.object in names]
    operations = [operation for operation in plan.operations if operation.object not in names]
    if not steady:
        return operations
    nodes = sorted({operation.node for operation in steady})
    read_every_ns = plan.load_ns * len(nodes) // len(steady)  # so both loads have the rate that the subject can afford
    sparse = SparseLoad(objects, nodes, round_ns=round_ns, read_every_ns=read_every_ns, to_leader=to_leader)
    for episode in episodes:
        random = stream(plan.seed, "sparse load", episode.number)
        (load,) = random.choices(list(LOADS), list(LOADS.values()))
        if episode.case.group == "catch-up":
            sparse.backlog(episode, random)
        elif load == "one write":
            sparse.one_write(episode, random)
        elif load == "few writes":
            sparse.few_writes(episode, random)
        else:
            operations += [operation for operation in steady if episode.begin_ns <= operation.at_ns < episode.end_ns]
    first_id = max(operation.id for operation in plan.operations) + 1
    return [*operations, *(replace(operation, id=id) for id, operation in enumerate(sparse.operations, first_id))]


def _with_operations(plan: Plan, operations: Sequence[PlannedOperation]) -> Plan:
    """Keep those within the load.  An object without operations goes, because each costs reads after the heal."""
    in_load = [operation for operation in operations if operation.at_ns < plan.load_ns]
    in_load.sort(key=attrgetter("at_ns", "id"))
    used = {operation.object for operation in in_load}
    objects = tuple(entry for entry in plan.objects if entry.name in used)
    if not objects:  # an outline, or a subject without data
        return replace(plan, operations=tuple(in_load))
    deadline = observation_named(plan.adapter).deadline(plan.cluster, plan.core, in_load)
    return replace(plan, operations=tuple(in_load), objects=objects, deadline=deadline)
