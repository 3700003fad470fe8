"""A program gets only values that Maelstrom could send, from the load and from the harness's own operations."""

import json

import pytest
from msgspec.structs import replace

from checkers.history import ObjectEntry
from faults.kinds.burst import BurstSpec
from faults.kinds.lag import LagSpec
from harness.backends.backend import Op
from harness.plan.campaign import Campaign, Cluster, Load, WorkloadSpec
from harness.plan.compiler import compile_campaign
from harness.plan.custom import object_of, workload_named, workload_of
from harness.plan.fault_writes import fault_writes
from harness.run.after_heal.recovery import FIRST_VALUE
from harness.subjects.maelstrom.conversations import Memory
from harness.subjects.maelstrom.workloads import NAMES, stand_ins


def planned(name, consistency=""):
    removes = 0.3 if name == "pn-counter" else 0.0
    specs = (WorkloadSpec(type=NAMES[name].type, rate=60, reads=0.4, removes=removes, objects=2),) * 4
    campaign = Campaign(name="c", shows="-", cluster=Cluster(nodes=2), load=Load(duration_s=1), workloads=specs)
    return compile_campaign(campaign, 0, source="c", takes=NAMES[name].takes, stand_ins=stand_ins(name, consistency))


def all_operations(plan):
    """Yield (object, action, value) of the load, the final reads and the writes after the heal."""
    for entry in plan.objects:
        workload = workload_of(entry)
        load = [op for op in plan.operations if op.object == entry.name]
        knows = workload.knows and workload.knows(None, "poll", 0, [[3, 1]])
        sent = [(op.action, op.value) for op in load if op.seen is None]
        sent += [workload.chooses(None, op.action, op.value, 0.0) for op in load if op.seen is not None]
        sent += [workload.chooses(knows, op.action, op.value, 0.0) for op in load if op.action == "commit"]
        sent += workload.covering_reads(sent) if workload.covering_reads else ()
        sent += [(op.action, op.value) for op in entry.finals]
        action, value = workload.new_write(FIRST_VALUE)
        sent += [(action, value), *workload.after(value).items()]
        yield from ((entry.name, *operation) for operation in sent if operation)


@pytest.mark.parametrize(
    ("name", "consistency"),
    [
        *((name, "") for name in NAMES),
        ("lin-kv", "causal"),
        ("txn-list-append", "read-atomic"),
        ("txn-rw-register", "read-committed"),
    ],
)
def test_all_requests_have_small_values(name, consistency):
    actions, numbers, deltas = set(), [], set()
    for object, action, value in all_operations(planned(name, consistency)):
        actions.add(action)
        fields = dict(next(NAMES[name].actions[action](Op(object, "", action, value), Memory())).fields)
        deltas.add(fields.pop("delta", 0))
        assert None not in fields.values()
        json.loads(json.dumps(fields), parse_int=lambda text: numbers.append(int(text)))
    assert actions == NAMES[name].actions.keys() - ({"cas"} if consistency == "causal" else set())
    assert all(0 <= number < 2**31 for number in numbers)
    assert deltas == {"g-counter": set(range(5)), "pn-counter": set(range(-5, 5))}.get(name, {0})


@pytest.mark.parametrize("takes", [(), ("objects",)])
@pytest.mark.parametrize("name", ["kafka", "g-set", "txn-list-append"])
def test_no_object_gets_a_value_twice_from_workloads_bursts_lags_and_the_writes_of_faults(name, takes):
    specs = (WorkloadSpec(type=NAMES[name].type, rate=60, reads=0.4, objects=2),) * 2
    faults = (BurstSpec(factor=3, start_s=0.1, duration_s=0.3), LagSpec(pick=1, start_s=0.5, duration_s=1.0, writes=20))
    campaign = Campaign(
        name="c", shows="-", cluster=Cluster(nodes=3), load=Load(duration_s=2), workloads=specs, faults=faults
    )
    plan = compile_campaign(campaign, 0, source="c", takes=takes, stand_ins=stand_ins(name, ""))
    spec = replace(specs[0], type=plan.objects[0].workload)
    sent = [(op.object, op.action, op.value) for op in plan.operations]
    for object, drafts in fault_writes([(spec, plan.objects)], 0).items():
        sent += [(object, action, value) for action, value, _ in drafts]
    written = [(object, value) for object, action, value in sent if action in ("send", "add")]
    for object, action, steps in sent:
        if action == "txn":
            written += [(object, key, value) for function, key, value in steps if function == "append"]
    assert len({op.client.partition("c")[0] for op in plan.operations}) >= 5
    assert len(set(written)) == len(written) > 100


def test_the_values_of_several_workloads_stay_unique_on_their_one_object():
    plan = planned("broadcast")
    values = [op.value for op in plan.operations if op.action == "add"]
    assert len(plan.objects) == 1 and len(set(values)) == len(values) > 100


@pytest.mark.parametrize(
    ("consistency", "linearizable", "final_reads"),
    [
        ("", True, True),
        ("strong-serializable", True, True),
        ("causal", False, True),
        ("read-committed", False, False),
        ("serializable", False, False),
    ],
)
def test_a_model_that_allows_stale_reads_gets_no_final_reads(consistency, linearizable, final_reads):
    workload = workload_named(stand_ins("txn-rw-register", consistency)["rw-register"])
    assert workload.linearizable == linearizable
    assert workload.converges == bool(workload.covering_reads) == final_reads


def test_the_objects_of_other_subjects_are_planned_as_before():
    assert object_of("s", "gset") == ObjectEntry("s", "gset")
    assert object_of("r", "register") == ObjectEntry("r", "register", "register")
