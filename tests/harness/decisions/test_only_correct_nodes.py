"""What breaks a correct node is a finding.  On a Byzantine node, the same is none."""

import pytest
from msgspec.structs import replace

from harness.explain.render import failing_anomalies
from harness.plan.work import work_budget
from tests.harness.decisions.subjects import class_file, result_of, run, subject_file
from tests.harness.namespaces.servers_here import needs_namespaces


def byzantine(node):
    """It only makes the node Byzantine, and need not hit a frame."""
    return f'{{ fault = "link", byzantine = [{node}], replay = 0.5, duration_s = 0.6, required = false }}'


@pytest.mark.parametrize(
    ("variant", "anomaly"),
    [
        ("Crashes", "crashes/node-crashed"),
        ("Spins", "crashes/node-crashed"),
        ("Storms", "crashes/storm"),
        ("Stops", "recovery/not-recovered"),
        ("AnswersWrongly", "set_full/phantom"),
        ("Forks", "decisions/fork"),
    ],
)
def test_node_3_is_judged_unless_it_is_byzantine(tmp_path, monkeypatch, variant, anomaly):
    small = replace(work_budget(4), reserve=20_000)  # a storm lasts until the reserve is spent
    monkeypatch.setattr("harness.plan.compiler.work_budget", lambda *_, **__: small)
    subject = class_file(tmp_path, variant, tolerates=["byzantine"], nodes=4)
    assert anomaly in failing_anomalies(run(subject, byzantine(2)).verdict)
    outcome = run(subject, byzantine(3))
    assert outcome.verdict.validity == "valid"
    assert outcome.evidence.end - outcome.evidence.healed < 10**9  # nothing has waited for it


def test_a_node_with_a_twin_may_crash(tmp_path):
    twins = '{ fault = "twins", nodes = [3], start_s = 0.3, duration_s = 1.4 }'
    outcome = run(class_file(tmp_path, "Crashes", tolerates=["byzantine"]), twins)
    assert outcome.verdict.validity == "valid"
    assert "is Byzantine" in result_of(outcome, "crashes").notes[0]


def test_the_harness_sends_no_request_of_its_own_to_a_byzantine_node(tmp_path):
    subject = class_file(tmp_path, "AnswersWrongly", tolerates=["byzantine"], nodes=4)
    outcome = run(subject, byzantine(3), '{ fault = "ambush", duration_s = 1.8, required = false }')
    assert outcome.verdict.validity == "valid"
    assert {op.node for op in outcome.evidence.operations} == {0, 1, 2}


@pytest.mark.parametrize(("faults", "validity"), [([], "invalid"), ([byzantine(3)], "valid")])
def test_a_failover_is_not_demanded_of_nodes_that_need_a_byzantine_one(tmp_path, faults, validity):
    failover = '{ fault = "failover", nodes = [0], start_s = 1.5 }'
    outcome = run(class_file(tmp_path, "Stops", tolerates=["byzantine"]), failover, *faults)
    found = result_of(outcome, "failover")
    assert (found.validity, found.figures["served"]) == (validity, False)


PROGRAM = """
import asyncio

class Peer(asyncio.DatagramProtocol):
    pass

async def fail():
    await asyncio.sleep(1)
    raise KeyError("view")

async def talk(node):
    transport, _ = await asyncio.get_running_loop().create_datagram_endpoint(Peer, local_addr=(node.ip, 7000))
    while True:
        for peer in node.peers:
            transport.sendto(b"hello", (peer.ip, 7000))
        await asyncio.sleep(0.05)

class Set:
    def add(self, key, value):
        pass
    def read(self, key):
        return []

async def start(node):
    actions = Set()
    actions.tasks = [asyncio.create_task(talk(node))]
    if node.number == 3:
        actions.tasks.append(asyncio.create_task(fail()))
    return actions
"""


@pytest.mark.parametrize(("node", "found"), [(2, ["task-failed"]), (3, [])])
def test_a_failed_task_counts_only_on_a_correct_node(tmp_path, node, found):
    (tmp_path / "adapter.py").write_text(PROGRAM)
    outcome = run(subject_file(tmp_path, adapter="adapter.py", offers=[], tolerates=["byzantine"]), byzantine(node))
    assert [anomaly.name for anomaly in result_of(outcome, "crashes").anomalies] == found


@pytest.mark.parametrize("backend", ["sim", pytest.param("local", marks=[needs_namespaces, pytest.mark.nightly])])
def test_a_program_with_a_twin_may_end_in_each_life(tmp_path, backend):
    program = PROGRAM.replace('raise KeyError("view")', "os._exit(3)").replace("import asyncio", "import asyncio, os")
    (tmp_path / "adapter.py").write_text(program)
    subject = subject_file(tmp_path, adapter="adapter.py", offers=[], tolerates=["byzantine"])
    twins = '{ fault = "twins", nodes = [3], start_s = 0.2, duration_s = 1.7, required = false }'
    outcome = run(subject, twins, backend=backend)
    assert any(outcome.evidence.told("crashed")) and outcome.evidence.begun("done")
    assert result_of(outcome, "crashes").validity == result_of(outcome, "exposure").validity == "valid"
