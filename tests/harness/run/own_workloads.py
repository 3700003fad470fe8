"""Workloads as a user writes them: copies of `register` and `owned-keys` under other names, and a few new ones."""

from msgspec.structs import replace

import knhk


def register_operations(shares, random, values):
    for value in values:
        if random.random() < shares.reads:
            yield "read", None
        else:
            yield ("cas", value, 0.0) if random.random() < 0.3 else ("write", value)


def register_step(state, call):
    if call.action == "read":
        return state if call.result == state else knhk.Model.ILLEGAL
    if call.action == "write":
        return call.value
    return call.value[1] if call.value[0] == state else knhk.Model.ILLEGAL


REGISTER = knhk.Workload(
    type="cell",
    operations=register_operations,
    final_reads=["read"],
    checker=knhk.Model(None, register_step, reads=["read"]),
    example=([("write", 7)], 7),
    then=lambda written: {"cas": [written, -written]},
    knows=lambda known, action, value, result: result if action == "read" else value[1] if action == "cas" else value,
    chooses=lambda known, action, value, seen: (action, [known, value]),
    linearizable=True,
    grows=True,
    refusable=["cas"],
    void=["write", "cas"],
    spread=["cas"],
)


def lossy_register_step(state, call):
    after = register_step(state, call)
    return [] if after is knhk.Model.ILLEGAL else [after, state]


LOSSY_REGISTER = replace(REGISTER, checker=knhk.Model(None, lossy_register_step, reads=["read"], nondeterministic=True))


def key_operations(shares, random, values):
    while True:
        draw = random.random()
        if draw < shares.reads:
            yield "read", None
        else:
            yield ("delete", None) if draw < shares.reads + shares.removes else ("set", str(next(values)))


KEYS = knhk.Workload(
    type="tags",
    operations=key_operations,
    final_reads=["read"],
    converges=False,
    checker="owned_keys",
    removes=True,
    example=([("set", "seven")], "seven"),
    then=lambda written: {"delete": None},
    owned=True,
    grows=True,
    durable=False,
    void=["set", "delete"],
)


def transactions(shares, random, values):
    for value in values:
        yield "txn", [["append", random.choice("xy"), value]]
        yield "txn", [["r", "x", None]]


def appended(evidence):
    ops = list(evidence.ops("txn", outcome="ok"))
    yield from (knhk.Anomaly("no-result", "", [op.number]) for op in ops if op.result is None)
    return {"transactions": len(ops), "keys": {op.value[0][1] for op in ops} == {"x", "y"}}


TRANSACTIONS = knhk.Workload(
    type="lists",
    operations=transactions,
    reads=[],
    only_reads=lambda action, steps: all(step[0] == "r" for step in steps),
    final_reads=[("txn", [["r", "x", None]]), ("txn", [["r", "y", None]])],
    checker=appended,
)


def jobs(shares, random, values):
    while True:
        yield "finish", None, random.random()
        yield "take", None
        yield "take", None


def taken(known, action, value, result):
    return [*(known or []), result] if action == "take" else [job for job in known if job != value]


def a_job(known, action, value, seen):
    return (action, known[int(seen * len(known))]) if known else None


JOBS = knhk.Workload(type="jobs", operations=jobs, knows=taken, chooses=a_job)
RAISES = knhk.Workload(type="jobs", operations=jobs, knows=taken, chooses=lambda known, *_: known[0])
NO_CHOICE = knhk.Workload(type="jobs", operations=jobs)
NO_CHECKER = knhk.Workload(type="jobs", operations=jobs, checker="nothing")
