"""Moves a stored plan onto the roles that its subject has now, so that it can still be replayed.

A *role* is a group of nodes that run the same program.  Nodes are numbered role by role, so a new role or one more node
can change every number in a plan.  Each node is therefore identified by its role, and by its index within that role:

    stored plan    db: 0       web: 1, 2
    now            db: 0, 1    web: 2, 3      so node 1 becomes node 2, and node 2 becomes node 3

A fault keeps its meaning.  One that hit a whole role does so again: a kill of node 0 above becomes a kill of nodes 0
and 1.  A node that was partitioned from all others is also partitioned from the new nodes.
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
from harness.fit.cluster.roles import describe_roles
from harness.plan.check import check_plan
from harness.plan.observation import observation_named
from harness.plan.plan import Plan, PlannedOperation, byzantine_seats
from harness.subjects.subject import Subject
from harness.support.errors import BadInput


def with_changed_roles(plan: Plan, subject: Subject) -> tuple[Plan, str | None]:
    """Return the plan to run in place of a stored one, and a message for the user if the plan was changed.

    A plan that cannot be moved stays as it is.  `subject_obstacles` then reports that it has other roles.
    """
    old = plan.roles or (Role(name="", nodes=tuple(range(plan.cluster.nodes))),)
    new = subject.layout
    is_unchanged = [(role.name, role.nodes) for role in old] == [(role.name, role.nodes) for role in new]
    if is_unchanged or not new or len(old) == len(new) == 1:
        return plan, None
    try:
        moved = _Renumbering(old, new).move_plan(plan)
        check_plan(moved, "")
    except (BadInput, KeyError, ValueError):  # an operation or a fault needs a role that is gone
        return plan, None
    return moved, f"{subject.name} has other roles now, so this run has {describe_roles(new)}"


class _Renumbering:
    """Translates node numbers from the `old` roles to the `new` ones."""

    def __init__(self, old: Sequence[Role], new: Sequence[Role]) -> None:
        self._old = old
        self._new = new
        self._pairs = _pair_roles(old, new)
        # The new number of each old node.  If a role has shrunk, its indexes wrap around.
        self._new_numbers = {
            node: new_role.nodes[index % len(new_role.nodes)]
            for old_role, new_role in self._pairs
            for index, node in enumerate(old_role.nodes)
        }

    def move_plan(self, plan: Plan) -> Plan:
        """Return the plan on the new roles.  Raises KeyError or ValueError if it cannot be moved."""
        nodes = size_of(self._new)
        region_of = {new_node: plan.cluster.regions[old_node] for old_node, new_node in self._new_numbers.items()}
        cluster = replace(
            plan.cluster,
            nodes=nodes,
            faulty=min(plan.cluster.faulty, (nodes - 1) // 3),
            fanout=min(plan.cluster.fanout, max(1, nodes - 1)),
            regions=tuple(region_of.get(node, plan.cluster.regions[0]) for node in range(nodes)),
            seeds=tuple(sorted({self._new_numbers[node] for node in plan.cluster.seeds})),
        )
        moved = replace(
            plan,
            cluster=cluster,
            roles=tuple(self._new),
            operations=tuple(map(self._move_operation, plan.operations)),
            faults=tuple(map(self._move_fault, plan.faults)),
        )
        core = self._core(plan, moved)
        deadline = observation_named(plan.adapter).deadline(cluster, core, moved.operations)
        return replace(moved, core=core, deadline=deadline)

    def _core(self, plan: Plan, moved: Plan) -> tuple[int, ...]:
        """Return the new `plan.core`: the nodes whose data is read at the end of the run.

        A node that the old plan excluded on purpose stays excluded, and so do Byzantine nodes.
        """
        left_out = set(read_finally(self._old, range(plan.cluster.nodes))).difference(plan.core)
        absent = {*(self._new_numbers[node] for node in left_out & self._new_numbers.keys()), *byzantine_seats(moved)}
        return tuple(node for node in read_finally(self._new, range(moved.cluster.nodes)) if node not in absent)

    def _move_operation(self, op: PlannedOperation) -> PlannedOperation:
        retry_node = None if op.again is None else self._load_node(op.again)
        return replace(op, node=self._load_node(op.node), again=retry_node)

    def _load_node(self, node: int) -> int:
        """Return the node that now gets the requests of the old `node`.

        That is normally the same node.  But its role may no longer take load, for example behind a new front end.
        """
        load_nodes = loaded(self._new, range(size_of(self._new)))
        if self._new_numbers.get(node) in load_nodes or not loaded(self._old, [node]):
            return self._new_numbers[node]
        return load_nodes[node % len(load_nodes)]

    def _move_fault(self, planned: PlannedFault) -> PlannedFault:
        """Return the fault on the new nodes.  Raises KeyError or ValueError if it cannot be moved."""
        fault, start = planned.fault, planned.start
        if isinstance(start, Trigger):
            start = replace(start, node=self._new_numbers[start.node])
        if isinstance(fault, NodesFault):
            fault = replace(fault, nodes=self._move_nodes(fault.nodes))
            if isinstance(fault, Dns) and fault.of:
                fault = replace(fault, of=self._move_nodes(fault.of))
        elif isinstance(fault, LinksFault):
            fault = replace(fault, links=self._move_links(fault.links))
        elif not isinstance(fault, Custom) and any(self._new_numbers[node] != node for node in fault.touches()):
            raise ValueError("the fault has the numbers of nodes in its details")
        if planned.leader and self._new_numbers[0] != 0:  # only a node of the first role can lead
            planned = replace(planned, leader=False)
        return redescribed(in_short_form(replace(planned, fault=fault, start=start)), self._new)

    def _move_nodes(self, nodes: Sequence[int]) -> tuple[int, ...]:
        """Return the new numbers of `nodes`.  If they cover a whole role, the result covers all its new nodes."""
        moved = {self._new_numbers[node] for node in nodes if node in self._new_numbers}
        for old_role, new_role in self._pairs:
            if set(old_role.nodes).issubset(nodes):
                moved.update(new_role.nodes)
        return tuple(sorted(moved))

    def _move_links(self, old_links: Iterable[tuple[int, int]]) -> tuple[tuple[int, int], ...]:
        """Return the links that correspond to `old_links`, including those to and from added nodes."""
        links = set(old_links)
        numbers = self._new_numbers
        moved = {(numbers[source], numbers[target]) for source, target in links if {source, target} <= numbers.keys()}
        # If all links from one role to another were hit, they all are again.
        for (sources, new_sources), (targets, new_targets) in permutations(self._pairs, 2):
            if links.issuperset(product(sources.nodes, targets.nodes)):
                moved.update(product(new_sources.nodes, new_targets.nodes))
        # If a node or a role was cut off from all other nodes, it is also cut off from the added ones.
        added = set(range(size_of(self._new))).difference(numbers.values())
        single_nodes = [(node,) for node in numbers]
        whole_roles = [old_role.nodes for old_role, _ in self._pairs]
        for side in [*single_nodes, *whole_roles]:
            others = [node for node in range(size_of(self._old)) if node not in side]
            new_side = self._move_nodes(side)
            if others and links.issuperset(product(side, others)):
                moved.update(product(new_side, added.difference(new_side)))
            if others and links.issuperset(product(others, side)):
                moved.update(product(added.difference(new_side), new_side))
        return tuple(sorted((source, target) for source, target in moved if source != target))


def _pair_roles(old: Sequence[Role], new: Sequence[Role]) -> list[tuple[Role, Role]]:
    """Pair each old role with the new role of the same name.

    If there is none, the role may have been renamed.  It then gets the first unpaired new role that agrees with it on
    whether clients send it requests (`load`).
    """
    by_name = {role.name: role for role in new}
    unpaired = [role for role in new if all(role.name != old_role.name for old_role in old)]
    pairs = []
    for old_role in old:
        new_role = by_name.get(old_role.name) or next((role for role in unpaired if role.load == old_role.load), None)
        if new_role is not None:
            pairs.append((old_role, new_role))
            unpaired = [role for role in unpaired if role is not new_role]
    return pairs
