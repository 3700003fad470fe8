"""Where clients send, and how fast."""

import shutil
from itertools import pairwise
from pathlib import Path

import pytest

import knhk
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.compiler import compile_campaign
from harness.plan.plan import encode_plan
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput
from tests.harness.aio.programs_here import a_program
from tests.harness.run.test_recovery import run

CURSOR = knhk.Workload(type="log", operations=lambda *_: [("poll", None)] * 99, stays=True)
LEADS = """from one_copy import *
class Subject(OneCopy):
    def leader(self):
        return "n1" if self.now < 2 else "n2"
async def start(node):
    return await Subject.on(node)
"""


def plan(**workload):
    return compile_campaign(knhk.campaign("x", workloads=[workload]), 1, source="x")


def nodes_a_client(operations):
    return len({(op.client, op.node) for op in operations if op.object}) / len({op.client for op in operations})


def test_clients_move_unless_the_table_or_the_workload_says_stay():
    assert nodes_a_client(plan(type="register").operations) > 1
    assert nodes_a_client(plan(type="register", route="stay").operations) == 1
    assert all(op.again in (None, op.node) for op in plan(type="gset", route="stay").operations)
    cursors = plan(type=CURSOR, route="leader").operations
    assert nodes_a_client(cursors) == 1 and not any(op.leader for op in cursors)


def test_only_the_clients_of_the_last_nodes_write_if_the_table_has_writers():
    operations = [op for op in plan(type="register", clients=8, writers=1, route="stay").operations if op.object]
    assert {op.node for op in operations if op.action != "read"} == {3}
    assert {op.node for op in operations} == {0, 1, 2, 3}


def test_a_plan_that_chooses_nothing_has_no_new_key():
    assert not any(key in encode_plan(plan(type="register")) for key in (b'"leader"', b'"closed"'))


def test_a_lock_is_released_where_it_was_taken():
    operations = sorted(plan(type="lock", objects=3).operations, key=lambda op: op.client)
    turns = [(first, then) for first, then in pairwise(operations) if then.action == "release"]
    assert turns and all((first.node, first.object) == (then.node, then.object) for first, then in turns)


def test_a_subjects_file_chooses_for_bundled_campaigns(tmp_path):
    where = RunTarget(subject=read_subject(a_program(tmp_path, LEADS, type="register", toml='route = "stay"')))
    assert nodes_a_client(plan_for(read_campaign(bundled()["halves"]), 1, where, source="x").operations) == 1
    assert plan_obstacles(plan(type="register", route="leader"), "sim", where.subject) == [
        "program does not offer leader"
    ]
    with pytest.raises(BadInput, match="route: needs offers"):
        read_subject(a_program(tmp_path, LEADS, type="register", toml='route = "leader"'))


def test_clients_follow_the_leader_between_their_turns(tmp_path):
    shutil.copy(Path(__file__).with_name("one_copy.py"), tmp_path)
    subject = read_subject(a_program(tmp_path, LEADS, type="lock", toml='offers = ["leader"]'))
    campaign = knhk.campaign(
        "x", workloads=[{"type": "lock", "route": "leader", "clients": 9}], cluster={"nodes": 3}, load={"duration_s": 4}
    )
    outcome = execute(plan_for(campaign, 1, RunTarget(subject=subject), source="x"), subject=subject, repeat=False)
    load = sorted((op for op in outcome.evidence.operations if op.invoke.by_client), key=lambda op: op.process)
    acquires = [op for op in load if op.action == "acquire"]
    assert {op.node for op in acquires if 0.1e9 < op.start_ns < 1.9e9} == {1}
    assert {op.node for op in acquires if op.start_ns > 2.2e9} == {2}
    assert all(first.node == then.node for first, then in pairwise(load) if then.action == "release")
    assert outcome.verdict.validity == "valid"


def test_a_closed_load_sends_at_each_answer_and_owes_nothing(tmp_path):
    slow = {"admit": "await asyncio.sleep(0.05)", "faults": (), "seconds": 2, "clients": 1, "rate": 100}
    outcome = run(tmp_path, closed=True, **slow)
    first = [op for op in outcome.evidence.operations if op.process == "w0c0.0"]
    assert len(first) > 30 and all(then.start_ns == one.end_ns for one, then in pairwise(first))
    assert all(op.invoke.intended == op.start_ns for op in first)
    assert outcome.verdict.validity == "valid"
    assert run(tmp_path, **slow).verdict.validity == "unknown", "an open load owes what it has not begun"
