"""A large cluster has its links as blocks, and fewer writes after the heal.  Its bugs are still found."""

import gc
import shutil
from pathlib import Path

import pytest
from msgspec import UNSET
from msgspec.structs import replace

import knhk
from checkers.history import read_history
from faults.blocks import LinkBlocks, as_blocks
from harness.cli.parser import main
from harness.fit.fit import RunTarget, plan_for
from harness.plan.compiler import IDLE_WRITERS_MAX, SMALL_CLUSTER_NODES_MAX, compile_campaign
from harness.plan.plan import encode_plan
from harness.plan.stored_plan import read_plan
from harness.run.execution import execute
from harness.run.records.store import RunDirectory
from harness.subjects.subject import read_subject
from knhk_mesh.effects import Reply
from knhk_mesh.ledger.replica import Replica
from knhk_mesh.node import Node
from knhk_mesh.requests import Refusal, Write
from tests.further_cases import nightly
from tests.harness.aio.programs_here import a_program

LARGE = SMALL_CLUSTER_NODES_MAX + 1
SECOND = 10**9
HALVES = {"fault": "cut", "shape": "halves", "start_s": 0.2, "duration_s": 0.3}
WRITERS = [0, 1, 2]


def plan_of(nodes, *faults):
    campaign = knhk.campaign(
        "x",
        cluster={"nodes": nodes, "fanout": 2},
        load={"duration_s": 1.0},
        workloads=[{"type": "gset", "rate": 30, "nodes": WRITERS}],
        faults=list(faults),
    )
    return compile_campaign(campaign, 1, source="x")


def with_blocks(plan, only=None):
    faults = list(plan.faults)
    for index, planned in enumerate(faults):
        if only in (None, index):
            faults[index] = replace(planned, fault=replace(planned.fault, links=as_blocks(planned.fault.links)))
    return replace(plan, faults=tuple(faults))


def new_writers(run):
    return {op.node for op in run.evidence.recovery if op.action == "add"}


def not_recovered(run):
    result = next(result for result in run.verdict.results if result.checker == "recovery")
    return [anomaly.data["nodes"] for anomaly in result.anomalies]


def test_a_large_partition_is_stored_as_blocks(tmp_path):
    plan = plan_of(150, HALVES)
    assert isinstance(plan.faults[0].fault.links, LinkBlocks)
    assert len(plan.faults[0].fault.links) == 2 * 75 * 75
    (tmp_path / "plan.json").write_bytes(encode_plan(plan))
    assert read_plan(tmp_path / "plan.json") == plan


def test_the_largest_small_cluster_keeps_its_lists_and_all_new_writes():
    plan = plan_of(SMALL_CLUSTER_NODES_MAX, {"fault": "link", "loss": 0.1})
    assert isinstance(plan.faults[0].fault.links, tuple)
    assert plan.recovery.idle_writers_max is UNSET


@pytest.mark.parametrize("only", [None, *nightly(0, 1, 2)])
def test_blocks_give_the_same_run_as_lists(only):
    slow = {"fault": "link", "latency_ms": 40.0, "loss": 0.2, "start_s": 0.01, "duration_s": 0.3}
    narrow = {"fault": "link", "shape": "one-way", "rate_kb_s": 20.0, "start_s": 0.05, "duration_s": 0.4}
    plan = plan_of(12, slow, narrow, HALVES)
    listed, in_blocks = execute(plan), execute(with_blocks(plan, only))
    assert in_blocks.trace_hash == listed.trace_hash
    assert in_blocks.history.events == listed.history.events
    assert in_blocks.verdict == listed.verdict
    assert (listed.history.header.format, in_blocks.history.header.format) == (1, 2)


def test_a_failure_under_blocks_is_stored_explained_shrunk_and_reported(tmp_path, monkeypatch, capsys):
    merge = Replica.merge

    def loses_what_the_partition_held_back(self, now, wires, **options):
        old = [wire for wire in wires if now.wall // 10**6 - (self._opened(wire).clock >> 16) > 600]
        return merge(self, now, [wire for wire in wires if wire not in old], **options)

    monkeypatch.setattr(Replica, "merge", loses_what_the_partition_held_back)
    monkeypatch.chdir(tmp_path)
    plan = with_blocks(plan_of(4, {**HALVES, "duration_s": 0.75}))
    run = execute(plan, directory=RunDirectory.in_store(tmp_path / "store", "x", 1)).path
    assert main(["replay", str(run)]) == 1
    assert read_history(run / "history.jsonl").header.format == 2
    assert main(["check", str(run)]) == 1
    main(["shrink", str(run)])
    smallest = read_plan(run / "smallest/plan.json")
    assert len(smallest.faults) == 1 and len(smallest.operations) < 10
    capsys.readouterr()
    main(["show", str(run)])
    assert "(between nodes" in capsys.readouterr().out
    assert main(["report", "store"]) == 0


def test_new_writes_go_to_the_nodes_of_the_load_and_to_some_idle_nodes():
    threshold = gc.get_threshold()
    run = execute(plan_of(LARGE, HALVES, {"fault": "kill", "nodes": [77], "start_s": 0.2, "duration_s": 0.2}))
    assert run.verdict.validity == "valid"
    assert new_writers(run) >= {*WRITERS, 77}
    assert len(new_writers(run)) == len(WRITERS) + IDLE_WRITERS_MAX
    assert {op.node for op in run.evidence.recovery if op.action == "read"} == set(range(LARGE))
    assert gc.get_threshold() == threshold


def test_an_idle_node_that_gets_no_new_writes_is_found_although_it_writes_none(monkeypatch):
    plan = plan_of(LARGE, HALVES)
    correct = execute(plan)
    stuck = max(set(range(LARGE)) - new_writers(correct))
    agent = bytes.fromhex(correct.history.header.nodes[stuck].agent)
    since = correct.evidence.recovery[0].start_ns
    merge = Replica.merge

    def stops_merging(self, now, wires, **options):
        is_stuck = self._signer.agent_id == agent and now.monotonic >= since
        return merge(self, now, [] if is_stuck else wires, **options)

    monkeypatch.setattr(Replica, "merge", stops_merging)
    assert not_recovered(correct) == []
    assert not_recovered(execute(plan)) == [[stuck]]


@pytest.mark.nightly
def test_a_node_of_the_load_that_refuses_writes_after_the_heal_is_found(monkeypatch):
    submit = Node.submit

    def stays_read_only(self, now, request, what):
        is_node_2 = all(peer.addr != "node2:7000" for peer in self.config.peers)
        if isinstance(what, Write) and is_node_2 and now.monotonic > SECOND:
            return [Reply(request, Refusal("read-only"))]
        return submit(self, now, request, what)

    monkeypatch.setattr(Node, "submit", stays_read_only)
    assert not_recovered(execute(plan_of(LARGE, HALVES))) == [[2]]


def test_all_nodes_get_a_new_write_if_only_a_leader_serves(tmp_path):
    shutil.copy(Path(__file__).with_name("one_copy.py"), tmp_path)
    source = "from one_copy import *\nclass Subject(OneCopy):\n    async def admit(self, action):\n"
    source += "        leader = 0 if self.now < 2 else 4\n"
    source += "        if action != 'read' and self.node.number != leader: raise Refused('follower')\n"
    source += "async def start(node):\n    return await Subject.on(node)\n"
    subject = read_subject(a_program(tmp_path, source, type="register"))
    workloads = [{"type": "register", "rate": 40}]
    campaign = knhk.campaign("x", cluster={"nodes": 5}, load={"duration_s": 2}, workloads=workloads)
    plan = plan_for(campaign, 1, RunTarget(subject=subject), source="x")
    run = execute(replace(plan, recovery=replace(plan.recovery, idle_writers_max=1)), subject=subject, repeat=False)
    assert {op.node for op in run.evidence.recovery if op.action == "write"} == set(range(5))
    assert not_recovered(run) == []
