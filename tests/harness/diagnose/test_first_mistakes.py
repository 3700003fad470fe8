"""The mistakes of a first adapter get a line that says what to change, and a correct adapter gets none."""

import re
import socket
import sys
from pathlib import Path

import pytest

from faults.switch import tcp_table
from harness.backends.listeners import listener_advice
from harness.cli.parser import main
from harness.diagnose.check_subject import adapter
from harness.diagnose.check_subject.slow_checks import slow_check_notes
from harness.explain.hints import hint_lines
from harness.fit.fit import RunTarget, plan_for
from harness.plan.campaign import read_campaign
from harness.run.execution import execute
from harness.run.extra_runs import failed_start
from harness.run.programs.command_advice import command_advice
from harness.run.records.store import RunDirectory, note_presented
from harness.search.known_bugs import corpus
from harness.subjects.compose.project import ComposeProject
from harness.subjects.subject import read_subject
from harness.support.errors import NotReady
from tests.harness.diagnose.test_mistakes import on_both_backends
from tests.harness.disks.nodes import needs_servers

SERVER = """
import socket, sys, time
listener = socket.create_server((sys.argv[1], 7000))
time.sleep(100)
"""
CLIENT = """
import socket, sys
from pathlib import Path
SERVER = Path(__file__).with_name("server.py")
class Client:
    def __init__(self, node):
        socket.create_connection((node.ip, 8080)).close()
    def add(self, key, value): pass
    def read(self, key): return []
"""
JOBS = """
import asyncio, knhk
class PeerGone(Exception): pass
async def start(node):
    return Jobs()
class Jobs:
    def __init__(self):
        self.done = {}
    def submit(self, key, job):
        self.done.setdefault(key, []).append(job)
        AFTER_SUBMIT
    def effects(self, key):
        return LISTED(self.done.get(key, []))
async def fail(error):
    raise error
"""
ONE_NODE = "nodes = 1\nnetworked = false\ndurable = false\nstart_s = 0.6\n"
CAMPAIGN = """
name = "short"
shows = "Each job is done once."
cluster = { nodes = 1 }
load = { duration_s = 0.4 }
workloads = [{ type = "job-queue", rate = 20, reads = 0.0 }]
"""


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.setattr(failed_start, "SEEDS_OF_PROGRAMS", 0)  # no other seed would start

    def write(code, type):
        module = "first_" + re.sub(r"\W", "_", tmp_path.name)
        Path(f"{module}.py").write_text(code)
        Path("server.py").write_text(SERVER)
        Path("short.toml").write_text(CAMPAIGN)
        Path("subject.toml").write_text(f'name = "own"\nadapter = "{module}.py"\ntypes = ["{type}"]\n{ONE_NODE}')
        Path("pyproject.toml").write_text('[tool.knhk]\nsubject = "subject.toml"\n')

    return write


@pytest.fixture
def knhk(capsys):
    def run(*arguments, code):
        exit_code = main(list(arguments))
        printed = "".join(capsys.readouterr())
        assert exit_code == code, printed
        return printed

    return run


def run_short(seed=0, **options):
    where = RunTarget("sim", read_subject(Path("subject.toml")))
    plan = plan_for(read_campaign(Path("short.toml")), seed, where, source="short")
    return execute(plan, subject=where.subject, **options)


def stored_run(*, seed):
    return run_short(seed, directory=RunDirectory.in_store(Path("store"), "short", seed)).path


def hints_of_run():
    run = run_short()
    return hint_lines(run.evidence, run.verdict)


def server(command):
    return f"{CLIENT}\ndef command(node):\n    return {command}\n"


def jobs(*, after_submit="pass", listed="list"):
    return JOBS.replace("AFTER_SUBMIT", after_submit).replace("LISTED", listed)


@pytest.mark.parametrize(
    ("command", "failure", "advice"),
    [
        ("'python server.py'", "can't open file '/run/data/server.py'", "whole path of server.py"),
        ("'db --config=./server.py'", "server.py: no such file", "whole path of server.py"),
        ("'python -m server'", "No module named server", "PYTHONPATH"),
        ("'cd app && ./db'", "the program cd is not on PATH", "'cd' is a plain word"),
        ("'db > db.log'", "unknown argument", "'>' is a plain word"),
        ("'db --port $PORT'", "no number", "'$PORT' is a plain word"),
        ("'PORT=7000 db'", "not on PATH", "PORT must come from a function environment"),
        ("'python server.py'", "the port is in use", None),
        ("['python', SERVER]", "server.py has a syntax error", None),
        ("'db --log db.log'", "db.log is locked", None),
        ("['sh', '-c', 'cd app && ./db > log']", "exit 1", None),
    ],
)
def test_a_command_that_needs_a_shell_or_a_whole_path(project, command, failure, advice):
    project(server(command), "gset")
    lines = command_advice(read_subject(Path("subject.toml")), 1, NotReady("node 0 ended", [failure]))
    assert [advice in line for line in lines] == ([True] if advice else [])


@pytest.mark.parametrize("backend", [pytest.param("sim", marks=needs_servers)])
@pytest.mark.parametrize(
    ("command", "advice"), [("['cat', 'server.py']", "whole path of server.py"), ("'true'", "stay in the foreground")]
)
def test_a_failed_start_has_the_advice_on_its_command(project, knhk, backend, command, advice):
    project(server(command), "gset")
    assert advice in knhk("check-subject", "--backend", backend, code=64)


@on_both_backends
def test_a_node_that_is_not_ready_says_where_it_listens(project, knhk, backend):
    project(server("[sys.executable, '-IS', SERVER, '127.0.0.1']"), "gset")
    assert "listens only on 127.0.0.1:7000" in knhk("check-subject", "--backend", backend, code=64)


def test_the_ports_are_named_only_if_the_client_cannot_connect():
    listeners = [("127.0.0.1", 53), ("::", 8000)]
    [advice] = listener_advice(listeners, "read: ConnectionRefusedError", in_compose=True)
    assert "[::]:8000" in advice and "not a published port" in advice and ":53" not in advice
    assert listener_advice(listeners, "read: no quorum", in_compose=True) == []


@pytest.mark.linux("for /proc")
def test_listeners_are_read_with_their_addresses():
    with socket.create_server(("127.0.0.2", 0)) as listener:
        assert listener.getsockname() in tcp_table.listeners()


@pytest.mark.parametrize(("listed", "has_note"), [("list", False), ("set", True)])
def test_effects_that_cannot_list_a_job_twice_get_a_note(project, knhk, monkeypatch, listed, has_note):
    monkeypatch.setattr(adapter, "LOAD_S", 1.5)
    project(jobs(listed=listed), "job-queue")
    printed = knhk("check-subject", code=0)
    assert "duplicates show" in printed and ("drops duplicates" in printed) == has_note


@pytest.mark.parametrize(
    ("after_submit", "hints"),
    [
        ("if job.endswith('3'): raise knhk.Refused('status 503')", ["raise Refused only if"]),
        ("self.done[key].append(job)", ["repeats = true"]),
        ("self.task = asyncio.ensure_future(fail(PeerGone()))", ['expected_exceptions = ["PeerGone"]']),
        ("self.task = asyncio.ensure_future(fail(KeyError()))", []),
    ],
    ids=["refused", "twice-without-fault", "own-exception", "key-error"],
)
def test_a_failure_that_the_adapter_may_have_caused_has_a_hint(project, after_submit, hints):
    project(jobs(after_submit=after_submit), "job-queue")
    found = hints_of_run()
    assert len(found) == len(hints) and all(hint in line for hint, line in zip(hints, found, strict=True)), found


def test_a_write_that_a_fault_has_met_may_have_been_retried(project):
    project(jobs(after_submit="self.done[key].append(job)"), "job-queue")
    pause = 'faults = [{ fault = "pause", nodes = [0], start_s = 0.05, duration_s = 0.3 }]'
    Path("short.toml").write_text(CAMPAIGN + pause)
    assert "retries requests" in hints_of_run()[-1]


def test_shrink_takes_the_failure_that_show_explains(project, knhk):
    project(jobs(after_submit="self.done[key].append(job)"), "job-queue")
    assert "has no runs yet" in knhk("shrink", code=64)
    stored_run(seed=0)
    printed = knhk("shrink", code=0)
    assert "schedule that shows job-queue/repeated-job" in printed and "hint: if a job may be done" in printed


def test_keep_says_when_the_sweep_has_printed_another_failure(project, knhk, monkeypatch):
    project(jobs(after_submit="self.done[key].append(job)"), "job-queue")
    printed, _newest = stored_run(seed=1).resolve(), stored_run(seed=2)
    monkeypatch.setattr(corpus, "_shrunk_run", lambda run, must_finish: run)  # shrinking is not the point here
    note_presented(Path("store").resolve(), printed)
    assert f"keep store/short/{printed.name}" in knhk("keep", code=0)
    assert "last sweep" not in knhk("keep", str(printed), code=0)


@pytest.mark.parametrize(
    ("times", "condition", "wait"),
    [
        ({}, "service_healthy", "30 s"),
        ({"interval": "1m0s"}, "service_healthy", "60 s"),
        ({"interval": "2s"}, "service_healthy", None),
        ({"start_period": "1m0s", "start_interval": "1s"}, "service_healthy", None),
        ({}, "service_started", None),
    ],
)
def test_a_health_check_that_holds_up_each_run_is_named(times, condition, wait):
    services = {
        "db": {"healthcheck": {"test": ["CMD", "true"], **times}},
        "app": {"depends_on": {"db": {"condition": condition}}},
    }
    notes = list(slow_check_notes(ComposeProject(name="shop", config={"services": services}, nodes=(), jobs=())))
    assert [f"waits {wait} for the first health check of db" in note for note in notes] == [True] * bool(wait)


SLOW_RESTART = """
import time
async def start(node):
    return Sets(node.data / "journal")
class Sets:
    def __init__(self, path):
        self.serves_at = time.monotonic() + 4 * path.exists()
        self.journal = open(path, "a+")
    def add(self, key, value):
        self.read(key)
        print(key, value, file=self.journal, flush=True)
    def read(self, key):
        if time.monotonic() < self.serves_at:
            raise ConnectionError("still starting")
        self.journal.seek(0)
        return [int(value) for name, value in map(str.split, self.journal.read().splitlines()) if name == key]
"""


def test_an_application_whose_restart_outlasts_the_check_gets_a_longer_run(project, knhk):
    project(SLOW_RESTART, "gset")
    file = Path("subject.toml")
    file.write_text(file.read_text().replace("nodes = 1\n", "") + "[roles.app]\n[roles.db]\nload = false\n")
    printed = knhk("check-subject", code=0)
    assert re.search(r"served again 4\.\d s after a kill", printed) and "the adapter works" in printed
