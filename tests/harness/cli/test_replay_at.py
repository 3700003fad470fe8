"""`replay --at` stops a run of each kind of subject, and a look changes no trace hash."""

import json
from pathlib import Path

import pytest

import knhk
from harness.backends.simulator.view import AFTER_POWER_LOSS, AS_IT_IS, Look
from harness.cli import replay_at
from harness.cli.parser import main
from harness.cli.replay_at import DIFFERS, time_ns
from harness.run.stop_at import inspect_run, set_up_ns
from harness.run.target import read_replay
from harness.support.errors import EXIT_BAD_INPUT, EXIT_INTERRUPTED, BadInput
from tests.harness.aio.programs_here import ACTIONS, a_program
from tests.harness.disks.nodes import needs_servers
from tests.harness.lockstep.odd_subject import needs_virtual_time, odd_subject
from tests.harness.lockstep.test_server_runs import tiny_subject

EXAMPLES = Path(__file__).parents[3] / "docs/examples"
FAULTS = [
    {"fault": "pause", "nodes": [0], "start_s": 0.2, "duration_s": 0.2},
    {"fault": "kill", "nodes": [1], "start_s": 0.25, "duration_s": 0.1},
]
WAITING_PROGRAM = f"""
import asyncio, socket, threading

async def sleeps():
    await asyncio.sleep(60)

async def reads(node):
    reader, writer = await asyncio.open_connection(node.ip, 7000)
    await reader.readline()

def accepts():
    socket.create_server(("", 7001)).accept()

async def start(node):
    (node.data / "unsynced").write_text("x")
    kept = []
    await asyncio.start_server(lambda reader, writer: kept.append(writer), node.ip, 7000)
    kept += [asyncio.create_task(sleeps()), asyncio.create_task(reads(node), name="reader")]
    threading.Thread(target=accepts, name="acceptor").start()
    await asyncio.sleep(0.5)
    return Actions()
{ACTIONS}"""
SUBJECTS = {
    "reference mesh": lambda directory: None,
    "class": lambda directory: EXAMPLES / "gossip-log/subject.toml",
    "asyncio": lambda directory: a_program(directory, WAITING_PROGRAM),
    "server": lambda directory: tiny_subject(directory, "unsynced"),
    "maelstrom": lambda directory: odd_subject(directory, "correct"),
}


class Partition(knhk.Fault):
    async def start(self, nemesis):
        await nemesis.inject("partition", groups=[[0], [1]])


def stored_run(directory, kind, faults=FAULTS):
    campaign = knhk.campaign(
        "short",
        cluster={"nodes": 2, "deadline_s": 1},
        load={"duration_s": 0.5},
        workloads=[{"type": "gset", "objects": 1, "clients": 2, "rate": 40}],
        faults=faults,
    )
    return knhk.run(campaign, seed=1, backend="sim", subject=SUBJECTS[kind](directory), store=directory / "store")


def stop(run, at, *options):
    return main(["replay", str(run.path), f"--at={at}", "--store", str(run.path.parents[1]), *options])


def record_at(run, at, capsys):
    assert stop(run, at, "--json") == 0
    return json.loads(capsys.readouterr().out)


@pytest.fixture(scope="module")
def of_mesh(tmp_path_factory):
    return stored_run(tmp_path_factory.mktemp("mesh"), "reference mesh")


@pytest.fixture(scope="module")
def of_program(tmp_path_factory):
    return stored_run(tmp_path_factory.mktemp("program"), "asyncio")


@pytest.mark.parametrize(
    "kind",
    [
        "reference mesh",
        "class",
        "asyncio",
        pytest.param("server", marks=needs_servers),
        pytest.param("maelstrom", marks=needs_virtual_time),
    ],
)
def test_a_run_that_is_looked_into_ends_with_the_same_trace_hash(tmp_path, capsys, kind):
    run = stored_run(tmp_path, kind, FAULTS[:1])
    plan, where, _ = read_replay(run.path, backend=None, subject=None)
    looked = inspect_run(plan, where, Look(300_000_000, tmp_path), goes_on=True)
    assert looked.trace_hash == run.trace_hash != looked.view.trace_hash
    assert all(node.threads.waiters for node in looked.view.nodes)

    stopped = record_at(run, "0.3", capsys)  # this one also asks for stacks
    assert stopped["trace_hash"] == looked.view.trace_hash
    assert not stopped["differs"]
    assert [node["state"] for node in stopped["nodes"]] == ["paused", "running"]


def test_it_names_the_faults_and_the_states_and_leaves_the_journals(of_mesh, capsys):
    assert stop(of_mesh, "0.300 s") == 0
    lines = capsys.readouterr().out.splitlines()
    assert {"  since 0.200 s  pause node 0", "node 0 is paused", "node 1 is down"} <= set(lines)
    folder = Path(next(line for line in lines if line.startswith("a folder for each node")).partition(": ")[2])
    for copy in (AS_IT_IS, AFTER_POWER_LOSS):
        assert "commit b" in (folder / "node-1" / copy / "journal").read_text()


def test_a_journal_loses_the_record_whose_sync_is_under_way(of_mesh, capsys):
    first_write = next(op for op in of_mesh.evidence.operations if op.writes and op.ok)
    node = record_at(of_mesh, f"{first_write.start_ns + 250_000}ns", capsys)["nodes"][first_write.node]
    (lost,) = node["undone"]["files"]
    whole, left = (Path(node["folder"], copy, "journal").read_text().splitlines() for copy in node["copies"])
    assert left == whole[: -lost["writes"]]


def test_tasks_and_threads_have_their_places_their_sockets_and_their_deadlines(of_program, capsys):
    node = record_at(of_program, "0.1", capsys)["nodes"][0]
    waiters = {waiter["name"]: waiter for waiter in node["waiters"]}
    assert waiters["sleeps()"]["place"] == "sleeps (adapter.py:5)"
    assert 59e9 < waiters["sleeps()"]["left_ns"] < 60e9
    assert waiters["reader"]["doing"] == "waiting in StreamReader.readline"
    assert waiters["reader"]["on"][0].endswith("to node 0 port 7000")
    assert waiters["acceptor"]["on"] == ["TCP port 7001, listening"]
    assert "in reads: await reader.readline()" in Path(node["folder"], "threads.txt").read_text()


def test_a_negative_time_lies_in_the_start_of_the_nodes(of_program, capsys):
    node = record_at(of_program, "-200ms", capsys)["nodes"][0]
    (starting,) = (waiter for waiter in node["waiters"] if waiter["name"] == "start()")
    assert 0.15e9 < starting["left_ns"] <= 0.2e9
    assert Path(node["folder"], AFTER_POWER_LOSS, "unsynced").read_text() == "x"  # the set-up is never lost


def test_a_start_that_fails_can_be_looked_into(of_program, tmp_path):
    subject = a_program(tmp_path, WAITING_PROGRAM, toml="start_s = 0.25")
    plan, where, _ = read_replay(of_program.path, backend=None, subject=subject)
    before_failure_ns = set_up_ns(plan, where)
    looked = inspect_run(plan, where, Look(-1, tmp_path, set_up_ns=before_failure_ns))
    assert "start()" in [waiter.name for waiter in looked.view.nodes[0].threads.waiters]


def test_it_stops_after_the_heal_and_under_a_users_own_fault(tmp_path, capsys):
    run = stored_run(tmp_path, "asyncio", [{"fault": f"{__name__}:Partition", "start_s": 0.1, "duration_s": 0.2}])
    assert not record_at(run, "0.6", capsys)["differs"]


def test_another_program_is_noticed(of_program, tmp_path, capsys):
    slower = a_program(
        tmp_path, WAITING_PROGRAM.replace("super().add(", "__import__('time').sleep(0.01); super().add(")
    )
    assert stop(of_program, "0.2", "--subject", str(slower)) == 0
    assert DIFFERS in capsys.readouterr().out


@pytest.mark.parametrize(
    ("at", "options", "words"),
    [
        ("1000", [], "the run ends at"),
        ("-1s", [], "the run begins only at 0.000 s"),
        ("soon", [], "'soon' is no time"),
        ("0.1", ["--backend", "local"], "real nodes"),
    ],
)
def test_a_time_that_cannot_be_reached_gets_one_line_and_leaves_nothing(of_mesh, capsys, at, options, words):
    before = set(of_mesh.path.parent.iterdir())
    assert stop(of_mesh, at, *options) == EXIT_BAD_INPUT
    (line,) = capsys.readouterr().err.splitlines()
    assert words in line
    assert set(of_mesh.path.parent.iterdir()) == before


def test_an_interrupt_leaves_nothing(of_mesh, monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    before = set(of_mesh.path.parent.iterdir())
    monkeypatch.setattr(replay_at, "threads_text", interrupt)
    assert stop(of_mesh, "0.1") == EXIT_INTERRUPTED
    assert set(of_mesh.path.parent.iterdir()) == before


@pytest.mark.parametrize("text", ["3.2", "3.2s", " 3.200 s", "3200ms", "3200000 µs", "+3.2"])
def test_the_forms_of_a_time(text):
    assert time_ns(text) == 3_200_000_000


@pytest.mark.parametrize("text", ["", "s", "1e9", "nan", "3 minutes", "1.2.3", "9" * 100])
def test_what_is_no_time(text):
    with pytest.raises(BadInput, match="is no time"):
        time_ns(text)
