"""In half of the runs of a fitted swarm, marks the writes to registers as `chained`.

A plain write overwrites whatever a register holds, so it can hide that an earlier write was lost.  A *chained* write is
sent as a compare-and-set from the last value that any client saw.  After a loss it fails, and the stale value stays for
a read to find.  This module only marks the operations, and `harness.run.load.chain` sends them.

`plan_for` applies this step to swarms, the campaigns whose faults differ from seed to seed.
"""

from __future__ import annotations

from msgspec.structs import replace

from faults.streams import stream
from harness.plan.custom import workload_of
from harness.plan.plan import Plan
from harness.support.named import is_reference

CHAIN_SHARE = 0.5
"""The share of runs with chained writes.  Plain writes show other bugs, such as a write that is applied twice."""
MEAN_READ_AGE = 2
"""The mean of the exponential distribution that says how many writes ago a read's register was written."""


def with_drawn_chain(plan: Plan) -> Plan:
    """Return the plan with chained writes, if it has registers and its seed draws them.

    The writes go to the registers round-robin, so that few compare-and-sets conflict.  The reads go to registers that
    were written recently.
    """
    random = stream(plan.seed, "chain")
    workloads = {entry.name: workload_of(entry) for entry in plan.objects if not is_reference(entry.workload)}
    registers = [name for name, workload in workloads.items() if "cas" in workload.refusable]
    if not registers or random.random() >= CHAIN_SHARE:
        return plan
    operations = []
    write_count = 0
    for operation in plan.operations:
        if operation.object not in registers:
            operations.append(operation)
            continue
        workload = workloads[operation.object]
        if workload.is_read(operation.action, operation.value):
            register_index = write_count - int(random.expovariate(1 / MEAN_READ_AGE))
        else:
            write_count += 1
            register_index = write_count
            operation = replace(operation, chained=True)
        if workload.arrange is None:  # a workload with `arrange` has made each value for one particular object
            operation = replace(operation, object=registers[register_index % len(registers)])
        operations.append(operation)
    return replace(plan, operations=tuple(operations))
