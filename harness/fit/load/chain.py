"""In half of the bundled swarms' runs, marks the writes to registers as a chain.

`harness.run.load.chain` sends them.
"""

from __future__ import annotations

from msgspec.structs import replace

from faults.streams import stream
from harness.plan.custom import workload_of
from harness.plan.plan import Plan
from harness.support.named import is_reference

SHARE = 0.5
"""A plain write shows other bugs, such as one that is applied twice.  So the other runs keep those."""
READS_BACK = 2
"""On average, a read goes to the register that was written about so many writes ago."""


def with_drawn_chain(plan: Plan) -> Plan:
    """The registers take the writes in turn, so that few links conflict.  Reads go to those that were written last."""
    random = stream(plan.seed, "chain")
    workloads = {entry.name: workload_of(entry) for entry in plan.objects if not is_reference(entry.workload)}
    registers = [name for name, workload in workloads.items() if "cas" in workload.refusable]
    if not registers or random.random() >= SHARE:
        return plan
    operations, turn = [], 0
    for operation in plan.operations:
        if operation.object not in registers:
            operations.append(operation)
            continue
        workload = workloads[operation.object]
        if workload.is_read(operation.action, operation.value):
            planned, place = operation, turn - int(random.expovariate(1 / READS_BACK))
        else:
            turn += 1
            planned, place = replace(operation, chained=True), turn
        if workload.arrange is None:  # arranged values belong to their object
            planned = replace(planned, object=registers[place % len(registers)])
        operations.append(planned)
    return replace(plan, operations=tuple(operations))
