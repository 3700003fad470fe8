"""The load is like that of real clients, and the history says what each operation was."""

from collections import Counter
from itertools import count

import msgspec
import pytest

from checkers.compose import check
from checkers.history import Complete, Invoke
from faults.kinds.kill import KillSpec
from harness.backends.backend import Answer
from harness.plan.campaign import Campaign, Cluster, Load, WorkloadSpec
from harness.plan.compiler import compile_campaign
from harness.plan.plan import PlannedOperation, requests_of
from harness.plan.requests import REQUEST_BYTES_MAX
from harness.plan.workloads.elements import HOT
from harness.run.execution import execute
from harness.run.load.clients import Client
from harness.support.errors import BadInput
from knhk_mesh.formats.commits import BODY_BYTES_MAX

CAMPAIGN = Campaign(
    name="test",
    shows="a test",
    cluster=Cluster(nodes=4),
    load=Load(duration_s=10.0),
    workloads=(WorkloadSpec(type="orset", rate=40.0, removes=0.2), WorkloadSpec(type="pncounter", rate=20.0)),
)


def planned(seed=1, **changed):
    return compile_campaign(msgspec.structs.replace(CAMPAIGN, **changed), seed, source="test")


@pytest.fixture(scope="module")
def outcome():
    return execute(planned())


def test_some_requests_have_several_writes_also_for_objects_of_several_types():
    requests = [one for one in requests_of(planned().operations) if len(one) > 1]
    assert 5 < len(requests) < 60, len(requests)
    assert any(len({one.type for one in request}) > 1 for request in requests)


def test_all_clients_share_a_few_hot_elements_and_most_others_are_used_once():
    clients, times = {}, Counter()
    for one in planned(load=Load(duration_s=60.0)).operations:
        if one.action == "add":
            clients.setdefault(one.value, set()).add(one.client)
            times[one.value] += 1
    assert all(len(clients[one]) >= 4 for one in HOT)
    assert sum(len(names) > 1 for names in clients.values()) < len(clients) / 10
    assert sum(count == 1 for count in times.values()) > len(times) / 2


def test_a_load_that_keeps_evidence_never_writes_to_an_earlier_object():
    plan = planned(workloads=(WorkloadSpec(type="register", objects=20, reads=0.5, keep_evidence=True),))
    names = [entry.name for entry in plan.objects]
    written = [names.index(op.object) for op in plan.operations if op.action != "read"]
    read = [names.index(op.object) for op in plan.operations if op.action == "read"]
    assert written == sorted(written) and len(set(written)) > 15
    assert read != sorted(read)


@pytest.mark.parametrize("keep_evidence", [False, True])
def test_a_queue_that_keeps_evidence_gets_no_dequeue_near_a_kill(keep_evidence):
    queue = WorkloadSpec(type="queue", objects=1, rate=40.0, reads=0.5, keep_evidence=keep_evidence)
    plan = planned(workloads=(queue,), faults=(KillSpec(nodes=(0,), start_s=4.0, duration_s=1.0),))
    near = {op.action for op in plan.operations if 3.8e9 < op.at_ns < 5.2e9}
    later = {op.action for op in plan.operations if op.at_ns > 5.5e9}
    assert near == ({"enqueue"} if keep_evidence else {"enqueue", "dequeue"})
    assert later == {"enqueue", "dequeue"}


def test_the_first_object_of_a_workload_is_hot_and_no_name_is_taken_twice():
    workload = WorkloadSpec(type="gset", object="cart", objects=10, rate=100.0)
    plan = planned(workloads=(workload,))
    asked = Counter(one.object for one in plan.operations if one.object)
    assert [one.name for one in plan.objects[:3]] == ["cart", "cart-2", "cart-3"] and len(asked) == 10
    assert asked["cart"] > asked.total() / 3
    with pytest.raises(BadInput, match=r'^test: workloads\[1\].object: "cart-2" is taken'):
        planned(workloads=(workload, WorkloadSpec(type="orset", object="cart-2")))


def test_one_request_comes_near_the_limit_of_a_commit():
    sizes = [sum(len(str(one.value)) for one in request) for request in requests_of(planned().operations)]
    assert BODY_BYTES_MAX * 0.85 < max(sizes) < REQUEST_BYTES_MAX


def test_the_history_has_each_write_of_a_request_and_their_one_commit(outcome):
    assert outcome.verdict.validity == "valid", outcome.verdict
    answers = {one.op: one for one in outcome.history.events if isinstance(one, Complete)}
    asked = {one.op: one for one in outcome.history.events if isinstance(one, Invoke)}
    for request in requests_of(outcome.plan.operations):
        if len(request) > 1:
            assert len({answers[one.id].commit for one in request}) == 1
            for one in request:
                told = asked[one.id]
                assert (told.object, told.action, told.value) == (one.object, one.action, one.value)


def test_a_write_of_a_request_that_got_lost_is_found(outcome):
    """The checkers judge every one of them."""
    request = next(one for one in requests_of(outcome.plan.operations) if len(one) > 10)
    lost = request[-1].value

    def without(event):
        if not isinstance(event, Complete) or not hasattr(event.value, "add"):
            return event
        return msgspec.structs.replace(
            event, value=msgspec.structs.replace(event.value, add=[one for one in event.value.add if one != lost])
        )

    events = [without(event) for event in outcome.history.events]
    verdict = check(msgspec.structs.replace(outcome.history, events=events), names=["set_full"])
    assert [one.name for one in verdict.results[0].anomalies] == ["lost"]


class Deaf:
    """A backend whose nodes carry out everything, and answer only from the second request on."""

    def __init__(self):
        self.asked = []
        self._later = []

    def now(self):
        """Time stands still."""
        return 0

    def call_at(self, at, call):
        """Only time-outs are planned."""
        self._later.append(call)

    def invoke(self, node, ask, done):
        """Take note of it."""
        self.asked.append((node, [one.value for one in (ask, *ask.also)]))
        if len(self.asked) > 1:
            done(Answer("ok"))
        else:
            self._later[0]()


@pytest.mark.parametrize("again", [None, 2])
def test_a_client_sends_the_same_writes_again_after_an_unknown_answer(again):
    backend, history, numbers = Deaf(), [], count(10)
    client = Client("c", backend, history.append, lambda: next(numbers), timeout_ns=1)
    common = {"at_ns": 0, "client": "c", "node": 1, "object": "s", "type": "gset", "action": "add"}
    client.offer([PlannedOperation(id=one, value=one, request=0, again=again, **common) for one in (0, 1)])
    assert backend.asked == [(1, [0, 1]), (2, [0, 1])][: 1 if again is None else 2]
    outcomes = [(one.op, one.outcome) for one in history if isinstance(one, Complete)]
    assert outcomes == [(0, "info"), (1, "info"), (10, "ok"), (11, "ok")][: len(backend.asked) * 2]
    assert {one.process for one in history if isinstance(one, Invoke) and one.op < 10} == {"c.0"}
    assert {one.process for one in history if isinstance(one, Invoke) and one.op >= 10} <= {"c.1"}


def test_clients_move_between_the_nodes_that_the_workload_names():
    workload = WorkloadSpec(type="gset", rate=100.0, nodes=(1, 2), clients=2)
    operations = [one for one in planned(workloads=(workload,)).operations if one.object and one.client != "large"]
    nodes = {(one.client, one.node) for one in operations}
    assert nodes == {(client, node) for client in ("w0c0", "w0c1") for node in (1, 2)}
    assert {one.again for one in operations} == {None, 1, 2}
