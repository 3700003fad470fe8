"""Fills in the faults and the load for a run of the bundled campaign `partial-faults`.

A *partial fault* breaks one link, one direction or one dependency, while the rest works.  `faults.partial` lists all
such *cases* for a cluster, and assigns a few to each seed.  A run plays its cases one after the other.  Each case takes
one *episode*: a stretch of the run with its own faults and load.

`plan_for` calls this step after the campaign is fitted and compiled, because the list depends on the final cluster, and
on the faults that are possible there.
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
"""The length of the load in the campaign's file, in rounds, which is more than any run needs.

A round is the time in which the subject replaces a leader.  Fitting scales the load to the subject, so its length
divided by this number is the subject's round.
"""
LOAD_WEIGHTS = {"one write": 2, "few writes": 3, "steady": 1}
"""The kinds of load that an episode draws, with their weights.  "steady" is the load in the campaign's file."""
NO_CASES = "the cluster has no links that a fault may hit"


def with_listed_cases(plan: Plan, subject: Subject, can_do: Callable[[str], bool]) -> Plan:
    """Return the plan with the episodes of its seed as its faults.  The load ends with the last episode.

    `can_do` says whether a capability of the backend may be used.
    """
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
    operations = _draw_operations(plan, episodes, round_ns, to_leader=subject.route == "leader")
    plan = replace(
        plan,
        load_ns=episodes[-1].end_ns,
        faults=tuple(sorted(faults, key=attrgetter("start.at_ns"))),
        listed=ListedCases(cluster, tuple(listed)),
    )
    return _with_operations(plan, operations)


def _is_possible(kind: Kind, subject: Subject, can_do: Callable[[str], bool]) -> bool:
    """Return whether the backend can inject this kind of fault, and the subject claims any tolerance that it needs."""
    capability = ROW_OF[kind]
    return can_do(capability.name) and (capability.claim is None or capability.claim.word in subject.tolerates)


def _draw_operations(
    plan: Plan, episodes: Sequence[Episode], round_ns: int, *, to_leader: bool
) -> list[PlannedOperation]:
    """Return the operations for all episodes.

    Most episodes get a sparse load with only a few writes, because further writes could repair what a fault has broken.
    Objects that cannot take any request at any time, such as locks and queues, always keep their steady load.
    """
    objects = usable_at_any_time(plan)
    names = {entry.name for entry in objects}
    steady = [operation for operation in plan.operations if operation.object in names]
    operations = [operation for operation in plan.operations if operation.object not in names]
    if not steady:
        return operations
    nodes = sorted({operation.node for operation in steady})
    # The sparse load reads at the rate of the steady load, which fitting has made affordable for the subject.
    read_every_ns = plan.load_ns * len(nodes) // len(steady)
    sparse = SparseLoad(objects, nodes, round_ns=round_ns, read_every_ns=read_every_ns, to_leader=to_leader)
    for episode in episodes:
        random = stream(plan.seed, "sparse load", episode.number)
        (load,) = random.choices(list(LOAD_WEIGHTS), list(LOAD_WEIGHTS.values()))
        if episode.case.group == "catch-up":
            sparse.backlog(episode, random)
        elif load == "one write":
            sparse.one_write(episode, random)
        elif load == "few writes":
            sparse.few_writes(episode, random)
        else:
            operations += [operation for operation in steady if episode.begin_ns <= operation.at_ns < episode.end_ns]
    first_id = max(operation.id for operation in plan.operations) + 1
    renumbered = [replace(operation, id=id) for id, operation in enumerate(sparse.operations, first_id)]
    return [*operations, *renumbered]


def _with_operations(plan: Plan, operations: Sequence[PlannedOperation]) -> Plan:
    """Return the plan with those of `operations` that start before the load ends, and with a deadline for them.

    An object without operations is dropped, because each object costs final reads.
    """
    in_load = [operation for operation in operations if operation.at_ns < plan.load_ns]
    in_load.sort(key=attrgetter("at_ns", "id"))
    used = {operation.object for operation in in_load}
    objects = tuple(entry for entry in plan.objects if entry.name in used)
    if not objects:  # an outline, or a subject without data
        return replace(plan, operations=tuple(in_load))
    deadline = observation_named(plan.adapter).deadline(plan.cluster, plan.core, in_load)
    return replace(plan, operations=tuple(in_load), objects=objects, deadline=deadline)
