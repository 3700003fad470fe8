"""Maelstrom programs on the backend `local`.  Each is the example broadcast in Python, with some code before it."""

import json
import os
import signal
import subprocess
import sys
import time
from functools import partial
from pathlib import Path

import psutil
import pytest
from msgspec.structs import replace

from checkers.compose import CANNOT_FOLLOW
from harness.backends.local import leftovers
from harness.backends.local.processes import OWNER, owner_of, started_at, with_variable
from harness.backends.maelstrom import control
from harness.backends.maelstrom.storm import MESSAGES_PER_S, RESERVE, StormWatch
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.campaign import parse_campaign
from harness.plan.limits import SECOND
from harness.run.execution import execute
from harness.run.records.log import read_log
from harness.subjects.maelstrom.lines import LINE_BYTES_MAX, Lines
from harness.subjects.maelstrom.messages import ProtocolBroken
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput
from harness.support.places import ROOT
from tests.harness.backends.test_real_churn import proofs
from tests.waiting import PATIENCE_S, wait_for

EXAMPLES = ROOT / "docs" / "examples" / "maelstrom" / "python"
CAMPAIGN = """
name = "x"
shows = "real time"
cluster = {{ nodes = {nodes}, deadline_s = {deadline_s} }}
load = {{ duration_s = {seconds}, operation_timeout_ms = {timeout_ms} }}
workloads = [{{ type = "gset", rate = 60 }}]
faults = [{faults}]
"""


def a_program(directory, code="", toml=""):
    lines = ["import os, sys", f"sys.path.insert(0, {str(EXAMPLES)!r})", "import node", "node.CALL_TIMEOUT_S = 0.1"]
    (directory / "program.py").write_text("\n".join([*lines, code, "import broadcast"]))
    command = json.dumps([sys.executable, "-S", "-B", "program.py"])
    (directory / "subject.toml").write_text(f'name = "p"\nmaelstrom = {command}\ntypes = ["broadcast"]\n{toml}')
    return read_subject(directory / "subject.toml")


def under_load(statement):
    """Return code with which n0 carries out `statement` when it gets its first broadcast."""
    return f"""
receive, is_first = node._receive, True
def watch(message):
    global is_first
    if node.name == "n0" and message["body"]["type"] == "broadcast" and is_first:
        is_first = False
        {statement}
    receive(message)
node._receive = watch
"""


def run(subject, faults="", *, nodes=2, seconds=1.0, deadline_s=20, timeout_ms=5000):
    text = CAMPAIGN.format(faults=faults, nodes=nodes, seconds=seconds, deadline_s=deadline_s, timeout_ms=timeout_ms)
    plan = plan_for(parse_campaign(text.encode(), source="x"), 0, RunTarget("local", subject), source="x")
    plan = replace(plan, quiet=None)  # a test waits only until the nodes are equal
    assert plan_obstacles(plan, "local", subject) == []
    return execute(plan, backend="local", subject=subject)


def figures(result, checker):
    return next(found.figures for found in result.verdict.results if found.checker == checker)


def logged(result, node):
    return [text for line in read_log(result.history) if line.node == node for text in line.texts]


@pytest.mark.smoke
@pytest.mark.real_nodes
def test_each_fault_hits_a_correct_program_and_harms_nothing(tmp_path):
    faults = """
    { fault = "cut", links = [[0, 1]], start_s = 0.1 },
    { fault = "link", latency_ms = 5, loss = 0.2, late = 0.3, duplicate = 0.3 },
    { fault = "pause", nodes = [2], start_s = 0.2, duration_s = 0.3 },
    """
    subject = a_program(tmp_path, "print('hello', file=sys.stderr)", 'tolerates = ["duplicates"]')
    result = run(subject, faults, nodes=3, seconds=1.5)
    found = proofs(result)
    assert found["cut"]["dropped"] and found["pause"]["bites"] == 1
    assert found["link"].keys() >= {"delayed", "dropped", "late", "duplicated"}
    assert result.verdict.validity == "valid" or result.verdict.load == "outside"
    assert figures(result, "traffic")["server_messages_per_operation"] > 0
    assert logged(result, 2) == ["hello"]


@pytest.mark.real_nodes
def test_a_partition_shows_a_program_that_never_sends_again(tmp_path):
    code = "async def send_once(peer, body): node.send(peer, body)\nnode.call = send_once"
    result = run(a_program(tmp_path, code), '{ fault = "cut", links = [[0, 1]] }', deadline_s=0.3)
    assert proofs(result)["cut"]["dropped"]
    assert result.verdict.validity == "invalid" or result.verdict.load == "outside"


@pytest.mark.real_nodes
def test_a_restart_has_an_empty_directory_and_the_services_outlast_it_and_a_partition(tmp_path):
    code = """
@node.background
async def start():
    node.CALL_TIMEOUT_S = 60
    stamp = (await node.call("lin-tso", {"type": "ts"}))["ts"]
    node.CALL_TIMEOUT_S = 0.1
    print(stamp, os.listdir(), file=sys.stderr)
    open("file", "w").close()
"""
    faults = '{ fault = "cut", groups = [[0], [1]] }, { fault = "kill", nodes = [0], start_s = 0.7, duration_s = 0.1 }'
    result = run(a_program(tmp_path, code, 'tolerates = ["kills"]'), faults, seconds=2, deadline_s=0.3)
    assert proofs(result)["kill"]["bites"] == 1
    assert logged(result, 0)[-1] == "2 []"


@pytest.mark.real_nodes
def test_lines_from_peers_wait_until_a_program_has_started(tmp_path, monkeypatch):
    monkeypatch.setattr(control, "HOLD_SECONDS", PATIENCE_S)
    code = """
@node.background
async def greet():
    node.send(node.name, {"type": "hello"})
    node.send(node.peers[0], {"type": "hello"})
    sys.stdout.flush()
    __import__("time").sleep(0.1)

receive = node._receive
def watch(message):
    print(message["body"]["type"], file=sys.stderr)
    receive(message)
node._receive = watch
"""
    types = logged(run(a_program(tmp_path, code), seconds=0.2), 0)
    assert types[:2] == ["init", "topology"] and types.count("hello") == 2


@pytest.mark.real_nodes
def test_a_message_may_be_far_longer_than_a_pipe_holds(tmp_path):
    code = """
@node.handler
async def large(sender, request):
    print(len(request["text"]), file=sys.stderr)
    return {}
"""
    code += under_load("node.send('n1', {'type': 'large', 'text': 'x' * 5_000_000})")
    assert logged(run(a_program(tmp_path, code)), 1) == ["5000000"]


@pytest.mark.real_nodes
@pytest.mark.parametrize(
    ("statement", "cause"),
    [
        ("print('oops')", "printed a line that is no JSON: oops"),
        ("sys.exit('panic: no luck\\nits stack')", "exit 1: panic: no luck"),
    ],
)
def test_a_broken_program_ends_the_run_with_its_cause(tmp_path, statement, cause):
    result = run(a_program(tmp_path, under_load(statement)), seconds=30)
    (crash,) = (anomaly for found in result.verdict.results for anomaly in found.anomalies)
    assert crash.name == "node-crashed" and cause in crash.message
    assert result.evidence.begun("heal") is None


@pytest.mark.real_nodes
def test_a_storm_ends_the_run_as_unknown(tmp_path):
    line = 'json.dumps({"src": "n0", "dest": "n1", "body": {"type": "noise", "text": "x" * 1_000_000}}) + "\\n"'
    code = f"import json\nline = {line}\n" + under_load("while True: sys.stdout.write(line)")
    result = run(a_program(tmp_path, code), '{ fault = "cut", links = [[0, 1]] }', seconds=30)
    assert result.verdict.validity == "unknown"
    assert result.verdict.results[0].notes[0].startswith(f"{CANNOT_FOLLOW}a storm of messages, most on n0->n1")


@pytest.mark.real_nodes
def test_a_program_that_spins_does_not_hang_the_run(tmp_path, monkeypatch):
    monkeypatch.setattr(control, "STUCK_SECONDS", 0.1)
    result = run(a_program(tmp_path, under_load("while True: pass")), seconds=0.5, deadline_s=0.2, timeout_ms=200)
    assert result.verdict.validity == "unknown"
    assert "node 0 has stopped reading its input" in result.verdict.results[0].notes[0]


@pytest.mark.real_nodes
def test_the_input_that_a_program_does_not_read_has_a_limit(tmp_path, monkeypatch):
    monkeypatch.setattr(control, "WAITING_BYTES_MAX", 1 << 20)
    code = under_load("for _ in range(9): node.send('n0', {'text': 'x' * 200_000}); sys.stdout.flush(); sleep(0.1)")
    result = run(a_program(tmp_path, f"from time import sleep\n{code}"), seconds=30)
    assert "more than 1 MiB of messages" in result.verdict.results[0].notes[0]


@pytest.mark.real_nodes
@pytest.mark.parametrize(
    ("code", "problem"),
    [("sys.exit(3)", r"ended while starting \(exit 3\)"), ("print('hello')", "printed a line that is no JSON: hello")],
)
def test_a_program_that_fails_at_its_start_is_bad_input(tmp_path, code, problem):
    with pytest.raises(BadInput, match=problem):
        run(a_program(tmp_path, code), nodes=1)


def only_of(pid, mark):
    """Leave alone what other harnesses have left."""
    return owner_of(mark) if mark.startswith(f"{pid}:") else "alive"


def programs_of(harness):
    return [pid for pid, mark in with_variable(OWNER) if mark.startswith(f"{harness.pid}:")]


@pytest.mark.real_nodes
@pytest.mark.parametrize("ending", [signal.SIGINT, signal.SIGKILL])
def test_nothing_outlives_a_harness_that_is_ended(tmp_path, monkeypatch, ending):
    a_program(tmp_path, under_load("os.mkdir('loaded'); __import__('time').sleep(600)"))
    (tmp_path / "x.toml").write_text(CAMPAIGN.format(faults="", nodes=2, seconds=60, deadline_s=1, timeout_ms=1000))
    command = [sys.executable, "-m", "harness", "run", "x.toml", "--subject", "subject.toml", "--backend", "local"]
    with subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as harness:
        try:
            wait_for(lambda: any(Path(f"/proc/{pid}/cwd/loaded").exists() for pid in programs_of(harness)))
            programs = programs_of(harness)
            assert len(programs) == 2
            directories = [psutil.Process(pid).cwd() for pid in programs]
        finally:
            harness.send_signal(ending)
            harness.wait(PATIENCE_S)
    if ending == signal.SIGKILL:
        monkeypatch.setattr(leftovers, "owner_of", partial(only_of, harness.pid))
        leftovers.remove_leftovers()
    wait_for(lambda: not any(map(started_at, programs)) and not any(map(os.path.exists, directories)))


def test_a_steady_flow_is_no_storm_and_a_burst_beyond_the_reserve_is_one():
    watch, now = StormWatch(), time.monotonic_ns()
    for _ in range(2 * RESERVE):
        now += SECOND // MESSAGES_PER_S
        watch.count(now, "n0", "n1", b"{}")
    assert watch.found is None
    for _ in range(RESERVE):
        watch.count(now, "n1", "seq-kv", b"{}")
    assert watch.found.startswith("a storm of messages, most on n1->seq-kv")


def test_lines_are_whole_however_the_output_is_cut_and_have_a_limit():
    lines = Lines()
    assert [lines.take(piece) for piece in (b"a", b"b\nc\n\nd", b"\n")] == [[], [b"ab", b"c", b""], [b"d"]]
    assert lines.take(b"x" * LINE_BYTES_MAX) == []
    with pytest.raises(ProtocolBroken, match="more than 16 MiB without the end of a line"):
        lines.take(b"x")
