"""Draws the operations with which a run repeats its load after the heal, beside those of a workload's `example`.

Only a workload knows the values that its actions take, and a value of the load may not be used twice.  So the plan has
what one more client would send.  A replay then needs the workload's code no more than the load does.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from itertools import count, islice

from faults.streams import stream
from harness.plan.campaign import WorkloadSpec
from harness.plan.custom import object_of, workload_named, workload_of
from harness.plan.load import drafts_of
from harness.plan.workloads import WORKLOADS
from harness.plan.workloads.workload import Draft, as_json
from harness.support.named import is_reference

FIRST_VALUE, FIRST_NUMBER = 500_000_000, 550_000_000
"""No planned write has such a value, no write of a fault, and no other one after the heal."""
WRITES_MAX, USERS_WRITES_MAX = 16, 256
"""Of each action.  A user's write is never sent twice, so each try needs a new one."""
DRAWN, DRAWN_FOR_USERS = 200, 1000


def spare_operations(specs: Iterable[WorkloadSpec], seed: int) -> dict[str, tuple[Draft, ...]]:
    """Return them by the name of the workload, in the order in which a client would send them."""
    spare: dict[str, tuple[Draft, ...]] = {}
    for spec in specs:
        if spec.type not in WORKLOADS and spec.type not in spare and (drafts := _drawn(spec, seed)):
            spare[spec.type] = drafts
    return spare


def _drawn(spec: WorkloadSpec, seed: int) -> tuple[Draft, ...]:
    workload = workload_named(spec.type)
    of_client = drafts_of(workload, spec, stream(seed, "spare operations"), count(FIRST_VALUE))
    drafts = list(islice(of_client, DRAWN))
    of_example = _actions_of_example(spec.type)
    if of_example.issuperset(action for action, _, _ in drafts):
        return ()
    writes_max = WRITES_MAX
    if is_reference(spec.type):
        writes_max = USERS_WRITES_MAX
        drafts += islice(of_client, DRAWN_FOR_USERS - DRAWN)
    if workload.arrange:
        values = workload.arrange([(action, value) for action, value, _ in drafts], count(FIRST_NUMBER))
        arranged = zip(drafts, values, strict=False)
        drafts = [(action, as_json(value, spec.type), seen) for (action, _, seen), value in arranged]
    kept: list[Draft] = []
    counts: Counter[str] = Counter()
    for draft in drafts:
        action = draft[0]
        counts[action] += 1
        if action not in of_example and counts[action] <= (1 if action in workload.reads else writes_max):
            kept.append(draft)
    return tuple(kept)


def _actions_of_example(workload_name: str) -> set[str]:
    """Return the actions for which a run has values without a plan."""
    entry = object_of("", workload_name)
    workload = workload_of(entry)
    if not (entry.has_code and workload.example[0]):
        return set()
    write, written = workload.a_write
    return {write, *workload.after(written), *(op.action for op in entry.finals if op.reads)}
