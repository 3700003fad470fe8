"""Makes a plan from a campaign (TOML) and a seed.  A plan has every operation and every fault with its time.

    campaign.py           the format of a campaign.  reading.py refuses a wrong key or value, and names its place
    table_errors.py       words such an error in the terms of TOML, and toml_syntax.py an error of the parser
    compiler.py           makes the plan.  load.py draws its operations, and `faults.schedule` its faults
    plan.py               the format of a plan.  check.py checks that its parts fit
    stored_plan.py        reads a plan.  old_plans.py upgrades it to today's format
    workloads/            the types of load
    custom.py             loads a user's workload, checker or fault, which is named "module:name"
    settings.py           applies the choices that a subject's file offers for its options
    spare_operations.py   the operations for the load after the heal, if a workload's `example` lacks an action
    fault_writes.py       the writes that a reactive fault sends
    commands.py           the test commands of a run.  Its clients express which commands may run at once, so a shrunk
                          plan keeps these rules too

Each operation and each fault has its own random stream, so deleting one leaves the others unchanged.
"""
