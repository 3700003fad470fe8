"""Whole runs with a pause of one thread."""

import sys

import msgspec
import pytest

import knhk
from faults.kinds.pause import Pause
from faults.planned import At, PlannedFault
from harness.backends.registry import BACKENDS
from harness.fit.fit import RunTarget, plan_for
from harness.run.execution import execute
from harness.run.records.recorder import fault_entry
from harness.subjects.subject import REFERENCE, read_subject
from tests.harness.lockstep.odd_subject import odd_subject
from tests.harness.lockstep.test_server_runs import anomalies_of, pytestmark  # noqa: F401

# An add reads the clock between its read and its write of the set.  A call through ctypes releases the GIL.
SERVER = """
import contextlib, ctypes, json, socket, sys, threading
read_clock, elements = ctypes.CDLL(None).time, []
lock = threading.Lock() if sys.argv[1] == "locked" else contextlib.nullcontext()
def serve(connection):
    global elements
    with connection, connection.makefile("rw") as stream:
        for line in stream:
            if line.strip():
                with lock:
                    before = elements
                    read_clock(None)
                    elements = [*before, json.loads(line)]
            print(json.dumps(elements), file=stream, flush=True)
listener = socket.create_server(("", 7000))
while True:
    threading.Thread(target=serve, args=(listener.accept()[0],)).start()
"""
ADAPTER = f"""
import json, socket

def command(node):
    return [{sys.executable!r}, "-S", "-c", {SERVER!r}, node.options["way"]]

class Client:
    def __init__(self, node):
        self.stream = socket.create_connection((node.name, 7000), timeout=2).makefile("rw")
    def add(self, key, value):
        self.read(key, json.dumps(value))
    def read(self, key, line=""):
        print(line, file=self.stream, flush=True)
        return json.loads(self.stream.readline())
"""
ONE_THREAD = {"fault": "pause", "nodes": [0], "one_thread": 1, "start_s": 0.4, "duration_s": 0.4}


def racing_subject(directory, way):
    (directory / "adapter.py").write_text(ADAPTER)
    file = directory / "subject.toml"
    file.write_text(f'name = "x"\nadapter = "adapter.py"\ntypes = ["gset"]\noptions.way = "{way}"')
    return read_subject(file)


def plan_of(subject, *faults, load_s=1):
    workload = {"type": "gset", "objects": 1, "clients": 3, "rate": 30}
    cluster, load = {"nodes": 1, "deadline_s": 1}, {"duration_s": load_s}
    campaign = knhk.campaign("x", workloads=[workload], cluster=cluster, load=load, faults=list(faults))
    plan = plan_for(campaign, 1, RunTarget("sim", subject), source="x")
    return msgspec.structs.replace(plan, scheduling=plan.scheduling.without_stalls())


def run(subject, *faults, load_s=1):
    return execute(plan_of(subject, *faults, load_s=load_s), backend="sim", subject=subject, repeat=False)


def stopped_threads(result):
    events = [event for event in result.history.events if getattr(event, "stage", "") == "lifted"]
    return [event.evidence["threads"] for event in events if "threads" in event.evidence]


def test_only_a_stopped_thread_shows_the_race_and_the_run_repeats(tmp_path):
    racy = racing_subject(tmp_path, "racy")
    assert run(racy, ONE_THREAD | {"one_thread": 0}).verdict.validity == "valid"
    first, second = run(racy, ONE_THREAD), run(racy, ONE_THREAD)
    assert first.verdict.validity == "invalid"
    assert first.trace_hash == second.trace_hash
    correct = run(racing_subject(tmp_path, "locked"), ONE_THREAD)
    assert (correct.verdict.validity, stopped_threads(correct)) == ("valid", [1])


def test_a_required_stop_that_meets_no_thread_makes_the_run_unknown(tmp_path):
    result = run(racing_subject(tmp_path, "locked"), ONE_THREAD | {"one_thread": 1_000_000})
    assert (result.verdict.validity, stopped_threads(result)) == ("unknown", [0])


@pytest.mark.parametrize("kill_s", [0.3, 0.6])
def test_it_delays_no_restart_and_waits_for_the_next_life(tmp_path, kill_s):
    kill = {"fault": "kill", "nodes": [0], "start_s": kill_s, "duration_s": 0.15}
    result = run(racing_subject(tmp_path, "locked"), kill, ONE_THREAD | {"duration_s": 0.55})
    restart = result.evidence.told("started")[-1]
    assert restart.t == pytest.approx((kill_s + 0.15) * 1e9, rel=0.01)
    assert stopped_threads(result) == [1]


def test_a_maelstrom_program_gets_its_time_for_init_after_the_stop(tmp_path):
    subject = read_subject(odd_subject(tmp_path, "correct", tolerates=["kills"]))
    kill = {"fault": "kill", "nodes": [0], "start_s": 0.3, "duration_s": 0.2}
    result = run(subject, kill, ONE_THREAD | {"duration_s": 11}, load_s=12)
    assert stopped_threads(result) == [1]
    assert "node-crashed" not in anomalies_of(result)


def test_only_programs_in_virtual_time_have_it_and_go_gets_processors(tmp_path):
    server, program = racing_subject(tmp_path, "locked"), read_subject(odd_subject(tmp_path, "correct"))
    plan = plan_of(server, ONE_THREAD)
    assert plan.scheduling.go_processors > 1
    for subject in (server, program, REFERENCE):
        for backend in ("sim", "local"):
            is_possible = BACKENDS[backend].support(plan, subject)["pause-thread"] is None
            assert is_possible == (backend == "sim" and subject is not REFERENCE)


@pytest.mark.parametrize("leader", [False, True])
def test_checkers_do_not_take_the_node_for_surely_paused(leader):
    def effects(pause):
        return fault_entry(PlannedFault(id="f", fault=pause, start=At(0), leader=leader)).effects

    assert effects(Pause(nodes=(0,))).stops
    one_thread = effects(Pause(nodes=(0,), one_thread=9))
    assert one_thread.may_stop and not one_thread.stops


def test_an_ordinary_pause_is_stored_as_before():
    assert msgspec.json.encode(Pause(nodes=(0,))) == b'{"fault":"pause","nodes":[0]}'
