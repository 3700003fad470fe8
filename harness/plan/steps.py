"""Plans one operation or one fault during a run, for a script or for a user's fault.  Raises BadInput."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import msgspec
from msgspec.structs import replace

from faults.kinds import FaultSpec, fault_table
from faults.kinds.kind import FaultError
from faults.kinds.reactive import ReactiveFault
from faults.planned import At, PlannedFault
from faults.schedule import compile_faults
from faults.streams import stream
from harness.plan.check import check_nodes, wrong_field
from harness.plan.claim import check_faults_fit
from harness.plan.observation import observation_named
from harness.plan.plan import Plan, PlannedOperation
from harness.plan.reading import decode
from harness.plan.workloads.workload import as_json
from harness.support.errors import BadInput, require

TIMING = ("start_s", "after", "every_s", "times", "jitter_s")


def planned_fault(table: dict[str, Any], plan: Plan, *, id: str, at_ns: int) -> PlannedFault:
    """Return the fault that a `[[faults]]` table describes.  It begins at `at_ns`."""
    source = str(table["fault"])
    hint = "holds from the beginning: use a [[faults]] table, or Cluster(late=...) or Cluster(small_frames=...)"
    require(source not in ("join", "small-frames"), source, "", hint)
    for name in TIMING:
        require(name not in table, source, name, "is not possible here: this fault begins now, and once")
    spec = decode(fault_table(as_json(table, source)), FaultSpec, msgspec.convert, source=source, kind="a fault")
    seed = stream(plan.seed, "step", id).getrandbits(62)
    named = not {"nodes", "groups", "links"}.isdisjoint(table)  # a step may hit any node that it names
    roles = [replace(role, faults=None) if named else role for role in plan.roles]
    try:
        (fault,) = compile_faults(
            [spec], nodes=plan.cluster.nodes, regions=plan.cluster.regions, seed=seed, load_ns=1, roles=roles
        )
    except FaultError as error:
        raise BadInput(source, error.place.partition(".")[2], error.message) from None
    hint = "follows the nodes' steps, which are watched from the beginning: use a [[faults]] table"
    require(not isinstance(fault.fault, ReactiveFault), source, "", hint)
    fault = replace(fault, id=id, start=At(at_ns))
    check_faults_fit(replace(plan, faults=(*plan.faults, fault)), source)
    return fault


def planned_operation(plan: Plan, **fields: Any) -> PlannedOperation:
    """Return the operation with these fields.  Its type is that of its object in `plan`, if it has an object."""
    source = f"invoke {fields['action']}"
    types = {"": "", **{entry.name: entry.type for entry in plan.objects}}
    fields = as_json({**fields, "type": types.get(fields["object"], "")}, source)
    operation = decode(fields, PlannedOperation, msgspec.convert, source=source, kind="an operation")
    check_nodes([operation.node], range(plan.cluster.nodes), source, "node")
    if operation.object and (wrong := wrong_field(operation, types, plan)) is not None:
        raise BadInput(source, *wrong)
    return operation


def with_core(plan: Plan, nodes: Iterable[int]) -> Plan:
    """Return the plan with another core, and the deadline for it."""
    core = tuple(sorted(nodes))
    return replace(
        plan, core=core, deadline=observation_named(plan.adapter).deadline(plan.cluster, core, plan.operations)
    )
