"""Moves a stored plan onto the roles that its subject has now.

Nodes are numbered role by role, so one more role or one more node can change each number in a plan.  A node is found
again by its role and its place in that role.  A fault keeps its meaning: one that hit a whole role does so again, and
a node that was cut off from all others is also cut off from the new ones.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import permutations, product

from msgspec.structs import replace

from faults.descriptions import redescribed
from faults.kinds.custom import Custom
from faults.kinds.dns import Dns
from faults.kinds.kind import LinksFault, NodesFault
from faults.planned import PlannedFault, Trigger, in_short_form
from faults.roles import Role, loaded, read_finally, size_of
from harness.fit.cluster.roles import in_words
from harness.plan.check import check_plan
from harness.plan.observation import observation_named
from harness.plan.plan import Plan, PlannedOperation, byzantine_seats
from harness.subjects.subject import Subject
from harness.support.errors import BadInput


def with_changed_roles(plan: Plan, subject: Subject) -> tuple[Plan, str | None]:
    """Return the plan to run in place of a stored one, and a sentence if that is another plan.

    A plan that cannot be moved stays as it is, and `subject_obstacles` then says that it has other roles.
    """
    old = plan.roles or (Role(name="", nodes=tuple(range(plan.cluster.nodes))),)
    new = subject.layout
    is_unchanged = [(role.name, role.nodes) for role in old] == [(role.name, role.nodes) for role in new]
    if is_unchanged or not new or len(old) == len(new) == 1:
        return plan, None
    try:
        moved = _Move(old, new).of_plan(plan)
        check_plan(moved, "")
    except (BadInput, KeyError, ValueError):  # a step needs a role that is gone
        return plan, None
    return moved, f"{subject.name} has other roles now, so this run has {in_words(new)}"


class _Move:
    def __init__(self, old: Sequence[Role], new: Sequence[Role]) -> None:
        self._old, self._new = old, new
        self._pairs = _pairs_of_roles(old, new)
        self._numbers = {
            node: now.nodes[place % len(now.nodes)]
            for before, now in self._pairs
            for place, node in enumerate(before.nodes)
        }

    def of_plan(self, plan: Plan) -> Plan:
        """Raises KeyError or ValueError."""
        nodes = size_of(self._new)
        region_of = {now: plan.cluster.regions[before] for before, now in self._numbers.items()}
        cluster = replace(
            plan.cluster,
            nodes=nodes,
            faulty=min(plan.cluster.faulty, (nodes - 1) // 3),
            fanout=min(plan.cluster.fanout, max(1, nodes - 1)),
            regions=tuple(region_of.get(node, plan.cluster.regions[0]) for node in range(nodes)),
            seeds=tuple(sorted({self._numbers[node] for node in plan.cluster.seeds})),
        )
        moved = replace(
            plan,
            cluster=cluster,
            roles=tuple(self._new),
            operations=tuple(map(self._of_operation, plan.operations)),
            faults=tuple(map(self._of_fault, plan.faults)),
        )
        core = self._core(plan, moved)
        deadline = observation_named(plan.adapter).deadline(cluster, core, moved.operations)
        return replace(moved, core=core, deadline=deadline)

    def _core(self, plan: Plan, moved: Plan) -> tuple[int, ...]:
        """Return the nodes that get the final reads.  A node that was left out on purpose stays out."""
        left_out = set(read_finally(self._old, range(plan.cluster.nodes))).difference(plan.core)
        absent = {*(self._numbers[node] for node in left_out & self._numbers.keys()), *byzantine_seats(moved)}
        return tuple(node for node in read_finally(self._new, range(moved.cluster.nodes)) if node not in absent)

    def _of_operation(self, op: PlannedOperation) -> PlannedOperation:
        return replace(op, node=self._taker(op.node), again=None if op.again is None else self._taker(op.again))

    def _taker(self, node: int) -> int:
        """A role may have given its clients to a new front end."""
        takers = loaded(self._new, range(size_of(self._new)))
        if self._numbers.get(node) in takers or not loaded(self._old, [node]):
            return self._numbers[node]
        return takers[node % len(takers)]

    def _of_fault(self, planned: PlannedFault) -> PlannedFault:
        fault, start = planned.fault, planned.start
        if isinstance(start, Trigger):
            start = replace(start, node=self._numbers[start.node])
        if isinstance(fault, NodesFault):
            fault = replace(fault, nodes=self._of_nodes(fault.nodes))
            if isinstance(fault, Dns) and fault.of:
                fault = replace(fault, of=self._of_nodes(fault.of))
        elif isinstance(fault, LinksFault):
            fault = replace(fault, links=self._of_links(fault.links))
        elif not isinstance(fault, Custom) and any(self._numbers[node] != node for node in fault.touches()):
            raise ValueError("the fault has the numbers of nodes in its details")
        if planned.leader and self._numbers[0] != 0:  # only a node of the first role can lead
            planned = replace(planned, leader=False)
        return redescribed(in_short_form(replace(planned, fault=fault, start=start)), self._new)

    def _of_nodes(self, nodes: Sequence[int]) -> tuple[int, ...]:
        moved = {self._numbers[node] for node in nodes if node in self._numbers}
        for before, now in self._pairs:
            if set(before.nodes).issubset(nodes):
                moved.update(now.nodes)
        return tuple(sorted(moved))

    def _of_links(self, old_links: Iterable[tuple[int, int]]) -> tuple[tuple[int, int], ...]:
        links, numbers = set(old_links), self._numbers
        moved = {(numbers[source], numbers[target]) for source, target in links if {source, target} <= numbers.keys()}
        for (sources, new_sources), (targets, new_targets) in permutations(self._pairs, 2):
            if links.issuperset(product(sources.nodes, targets.nodes)):
                moved.update(product(new_sources.nodes, new_targets.nodes))
        added = set(range(size_of(self._new))).difference(numbers.values())
        for side in [*([node] for node in numbers), *(before.nodes for before, _ in self._pairs)]:
            others = [node for node in range(size_of(self._old)) if node not in side]
            new_side = self._of_nodes(side)
            if others and links.issuperset(product(side, others)):
                moved.update(product(new_side, added.difference(new_side)))
            if others and links.issuperset(product(others, side)):
                moved.update(product(added.difference(new_side), new_side))
        return tuple(sorted((source, target) for source, target in moved if source != target))


def _pairs_of_roles(old: Sequence[Role], new: Sequence[Role]) -> list[tuple[Role, Role]]:
    """Return each old role with the new one of its name.  A renamed role is the first new one that serves alike."""
    by_name = {role.name: role for role in new}
    unpaired = [role for role in new if all(role.name != before.name for before in old)]
    pairs = []
    for before in old:
        now = by_name.get(before.name) or next((role for role in unpaired if role.load == before.load), None)
        if now is not None:
            pairs.append((before, now))
            unpaired = [role for role in unpaired if role is not now]
    return pairs
