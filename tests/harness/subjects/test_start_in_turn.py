"""Nodes start one after another and join after each start, and a method learns its key's type, on each backend."""

import shutil
from pathlib import Path

import pytest

import knhk
from harness.backends.simulator.lockstep.kernel.isolation import why_not_isolated
from harness.run.extra_runs import failed_start
from harness.subjects.start_turns import StartTurns
from harness.subjects.subject import read_subject
from harness.support.errors import NotStarted
from tests.harness.lockstep.odd_subject import needs_virtual_time
from tests.harness.namespaces.servers_here import needs_namespaces

ADAPTERS = {
    "server": """
import sys, joining_store
from joining_store import Client
def command(node):
    return [sys.executable, "-IS", joining_store.__file__, node.number, node.nodes[0].ip, node.ip]
""",
    "asyncio": """
from joining_store import Client, Store
async def start(node):
    client = Client(node)
    client.store = Store(node.number, node.nodes[0].ip)
    await client.store.listen(node.ip)
    return client
""",
}
IN_TURN = "start_in_turn = true\n"
SUPERVISED = [needs_virtual_time, pytest.mark.skipif(bool(why_not_isolated()), reason=f"{why_not_isolated()}")]
RESTART = knhk.campaign(
    "restart",
    cluster={"nodes": 3},
    load={"duration_s": 1},
    workloads=[{"type": "register", "rate": 20, "reads": 0.5}, {"type": "gset", "rate": 20, "reads": 0.5}],
    faults=[{"fault": "kill", "nodes": [1], "start_s": 0.5, "duration_s": 0.1}],
)


def a_subject(directory, kind, toml, code=""):
    shutil.copy(Path(__file__).with_name("joining_store.py"), directory)
    (directory / "adapter.py").write_text(ADAPTERS[kind] + code)
    file = directory / "subject.toml"
    file.write_text(f'name = "own"\nadapter = "adapter.py"\ntypes = ["register", "gset"]\ndeadline_s = 20\n{toml}')
    return file


@pytest.mark.parametrize(
    ("kind", "backend"),
    [
        ("asyncio", "sim"),
        pytest.param("server", "sim", marks=[*SUPERVISED, pytest.mark.nightly]),
        pytest.param("asyncio", "local", marks=[needs_namespaces, pytest.mark.nightly]),
        pytest.param("server", "local", marks=needs_namespaces),
    ],
)
def test_nodes_that_must_start_in_turn_and_join_after_a_restart(tmp_path, kind, backend):
    run = knhk.run(RESTART, subject=a_subject(tmp_path, kind, IN_TURN), backend=backend, store=tmp_path / "store")
    assert run.verdict.validity == "valid"


@pytest.mark.parametrize(
    ("toml", "code", "problem"),
    [
        ("", "", "ended while starting"),
        (IN_TURN + "start_s = 1", "async def never(self): return False\nClient.join = never", "node 0 .*join"),
        (IN_TURN, "del Client.join", "node 2 .*not your turn"),
    ],
    ids=["together", "never-joins", "without-join"],
)
def test_a_failed_start_names_its_node(tmp_path, monkeypatch, toml, code, problem):
    monkeypatch.setattr(failed_start, "SEEDS_IN_PYTHON", 1)  # no other seed would start
    with pytest.raises(NotStarted, match=problem):
        knhk.run(RESTART, subject=a_subject(tmp_path, "asyncio", toml, code), store=tmp_path / "store")


def test_roles_do_not_wait_for_each_other_nor_for_a_late_node(tmp_path):
    subject = read_subject(a_subject(tmp_path, "server", IN_TURN + "roles = { a.nodes = 3, b.nodes = 2 }"))
    turns = StartTurns(subject, [0, 2, 3, 4])
    assert [node for node in range(5) if not turns.is_due(node)] == [2, 4]
    turns.note(0, None)
    turns.note(2, "join: no")
    assert [node for node in range(5) if not turns.is_due(node)] == [4]
    assert turns.problem == "node 2 has not joined: join: no"


def test_only_an_adapter_starts_in_turn(tmp_path):
    (tmp_path / "subject.toml").write_text(f'name = "own"\ncommand = ["node", "{{config}}"]\n{IN_TURN}')
    with pytest.raises(knhk.BadInput, match="start_in_turn: is for an adapter"):
        read_subject(tmp_path / "subject.toml")
