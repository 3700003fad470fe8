import pytest
from msgspec.structs import replace

from faults.kinds.cut import Cut
from faults.kinds.kill import Kill
from faults.planned import At, PlannedFault
from faults.roles import Role
from harness.fit.availability.service_stops import mostly_lacks_a_role
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.compiler import compile_campaign

ROLES = (Role(name="front", nodes=(0, 1)), Role(name="database", nodes=(2, 3), load=False))


@pytest.mark.parametrize(
    ("fault", "duration_ns", "lacks"),
    [
        (Kill(nodes=(2, 3)), 60, True),
        (Kill(nodes=(2, 3)), None, True),
        (Cut(links=((0, 2), (3, 0))), 60, True),  # a request needs both directions
        (Kill(nodes=(2, 3)), 40, False),
        (Kill(nodes=(0, 2)), 60, False),  # each role keeps a node
        (Cut(links=((1, 2), (1, 3))), 60, False),  # the load goes to node 0
    ],
)
def test_only_the_loss_of_a_whole_role_for_most_operations_counts(fault, duration_ns, lacks):
    plan = compile_campaign(read_campaign(bundled()["halves"]), 0, source="halves")
    plan = replace(
        plan,
        cluster=replace(plan.cluster, nodes=4),
        roles=ROLES,
        operations=tuple(replace(plan.operations[0], id=time, at_ns=time, node=0) for time in range(100)),
        faults=(PlannedFault(id="0", fault=fault, start=At(10), duration_ns=duration_ns),),
    )
    assert mostly_lacks_a_role(plan) == lacks


@pytest.mark.parametrize(("nodes", "lacks"), [(1, True), (3, False)])
def test_without_roles_only_the_loss_of_all_nodes_counts(nodes, lacks):
    plan = compile_campaign(read_campaign(bundled()["halves"]), 0, source="halves")
    plan = replace(
        plan,
        cluster=replace(plan.cluster, nodes=nodes),
        operations=tuple(replace(plan.operations[0], id=time, at_ns=time, node=0) for time in range(100)),
        faults=(PlannedFault(id="0", fault=Kill(nodes=(0,)), start=At(10), duration_ns=60),),
    )
    assert mostly_lacks_a_role(plan) == lacks
