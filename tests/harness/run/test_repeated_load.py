"""After the heal, each action must succeed on each key that the load has used, and errors must end."""

import shutil
from pathlib import Path

import pytest

import knhk
from checkers.service.repeated_load import series_of
from harness.fit.fit import RunTarget, plan_for
from harness.plan import spare_operations
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from tests.harness.aio.programs_here import a_program
from tests.harness.run import test_recovery
from tests.harness.run.test_recovery import refuses, result_of

PAUSE = {"fault": "pause", "nodes": [0], "start_s": 1, "duration_s": 0.2}
LATER = "self.now > 1.9"


def run(directory, admit="pass", *, type="register", faults=(PAUSE,), **workload):
    shutil.copy(Path(__file__).with_name("keyed_store.py"), directory)
    source = "from keyed_store import *\n"
    source += f"class Subject(KeyedStore):\n    def admit(self, action, keys):\n        {admit}\n"
    source += "async def start(node):\n    return Subject(node)\n"
    workloads = [{"type": type, "rate": 60, "objects": 3, "clients": 2, "reads": 0.3, **workload}]
    campaign = knhk.campaign("x", workloads=workloads, cluster={"nodes": 1}, load={"duration_s": 2}, faults=[*faults])
    subject = read_subject(a_program(directory, source, type=type))
    return execute(plan_for(campaign, 1, RunTarget(subject=subject), source="x"), subject=subject, repeat=False)


@pytest.mark.parametrize(
    ("type", "actions"),
    [
        ("register", {"read", "write", "cas"}),
        ("lease", {"acquire", "fenced-write", "release"}),
        ("log", {"poll", "send"}),
        ("list-append", {"txn"}),
    ],
)
def test_a_correct_store_serves_each_action_on_each_object(tmp_path, type, actions):
    outcome = run(tmp_path, type=type)
    repeated = [op for op in outcome.evidence.recovery if series_of(op)]
    assert outcome.verdict.validity == "valid" and all(op.ok or op.complete.error == "held" for op in repeated)
    assert {op.action for op in repeated} == actions
    used = {op.object for op in outcome.evidence.operations if op.invoke.by_client}
    assert len(used) > 1 and used == {op.object.partition("-9000")[0] for op in repeated}


@pytest.mark.parametrize(
    ("type", "condition", "action"),
    [
        pytest.param("register", "action == 'write' and keys[0].endswith('-3')", "write", marks=pytest.mark.smoke),
        ("register", "action == 'cas' and keys[0].endswith('-2')", "cas"),
        ("lease", "action == 'write'", "fenced-write"),
        ("log", "action == 'poll'", "poll"),
        ("list-append", "len(keys) > 1", "txn"),
        ("list-append", "max(self.values) in keys", "txn"),
    ],
)
def test_one_key_or_one_action_that_stays_refused_is_invalid(tmp_path, type, condition, action):
    outcome = run(tmp_path, refuses(f"{LATER} and {condition}"), type=type)
    (anomaly,) = result_of(outcome, "recovery").anomalies
    assert (anomaly.name, anomaly.data["action"]) == ("not-recovered", action)
    assert any("deadline_s" in note for note in outcome.verdict.notes)


def test_a_lock_that_may_be_held_must_still_be_answered(tmp_path):
    outcome = run(tmp_path, "assert self.now < 1.5 or keys != ('lease0',)", type="lease")
    (anomaly,) = result_of(outcome, "recovery").anomalies
    assert (anomaly.data["object"], anomaly.data["action"]) == ("lease0", "acquire")


def test_a_key_that_is_free_again_within_the_deadline_is_valid(tmp_path):
    outcome = run(tmp_path, refuses("1.9 < self.now < 9 and action == 'write' and keys[0].endswith('-3')"))
    assert outcome.verdict.validity == "valid"


@pytest.mark.parametrize(
    ("condition", "checker"),
    [
        (f"{LATER} and self.requests % 3 == 0", "recovery"),
        ("self.now < 1 and action == 'write' and self.requests % 4", "progress"),
        ("self.now < 1 and self.requests % 3 == 0", "progress"),
    ],
    ids=["for good after a fault", "most writes before a fault", "a third of all before a fault"],
)
def test_a_large_share_of_errors_without_a_fault_is_unknown(tmp_path, condition, checker):
    outcome = run(tmp_path, f"assert not ({condition}), 'corrupt index'")
    assert outcome.verdict.validity == "unknown"
    assert "corrupt index" in result_of(outcome, checker).notes[0]


@pytest.mark.parametrize(
    "admit",
    [
        "assert self.now > 0.6",
        "assert self.requests % 20",
        "assert not (1 < self.now < 5 and self.requests % 3 == 0)",
        "if self.requests % 3 == 0: raise Refused('ConflictError: try again')",
    ],
    ids=["a slow start", "a small share", "errors that end after the heal", "refusals that quote an exception"],
)
def test_other_errors_are_valid(tmp_path, admit):
    assert run(tmp_path, admit).verdict.validity == "valid"


@pytest.mark.parametrize(
    ("condition", "anomalies"), [("False", []), (f"{test_recovery.STUCK} and action == 'cas'", ["no-failover"])]
)
def test_the_others_must_serve_each_action_while_a_node_is_away(tmp_path, condition, anomalies):
    away = {"fault": "failover", "nodes": [2], "by": "partition", "start_s": 1.5}
    outcome = test_recovery.run(tmp_path, refuses(condition), faults=[away], seconds=3)
    assert [anomaly.name for anomaly in result_of(outcome, "failover").anomalies] == anomalies


@pytest.mark.parametrize(("answer", "blamed"), [("OSError('stuck')", [[2]]), ("Refused('not my key')", [])])
def test_a_key_that_is_stuck_on_one_node_is_invalid(tmp_path, answer, blamed):
    more = f"""
async def write(self, key, value):
    if self.now > 1.6 and self.node.number == 2 and key.endswith('-2'):
        raise {answer}
    await OneCopy.write(self, key, value)

Subject.write = write
"""
    outcome = test_recovery.run(tmp_path, more=more, rate=100, reads=0.1, seconds=3.5)
    assert [anomaly.data["nodes"] for anomaly in result_of(outcome, "recovery").anomalies] == blamed


LOG_ON_EACH_NODE = """
class Log:
    def __init__(self, copy):
        self.copy = copy

    async def send(self, key, value):
        while True:
            log = await self.read(key)
            with suppress(Refused):
                await self.copy.cas(key, log or None, [*log, [len(log), value]])
                return len(log)

    async def read(self, key):
        return await self.copy.read(key) or []

    async def poll(self, key, cursor):
        if self.copy.node.number == {node} and {condition}:
            await asyncio.sleep(1000)
        return (await self.read(key))[cursor:]

async def start(node):
    return Log(await Subject.on(node))
"""


@pytest.mark.parametrize("node", [0, 1, 2])
@pytest.mark.parametrize(
    ("condition", "is_blamed"), [("self.copy.now > 1.5", True), ("1.5 < self.copy.now < 6", False)]
)
def test_a_poll_that_hangs_for_good_on_one_node_is_invalid(tmp_path, node, condition, is_blamed):
    more = LOG_ON_EACH_NODE.format(node=node, condition=condition)
    outcome = test_recovery.run(tmp_path, more=more, type="log", rate=60, reads=0.5, faults=[PAUSE])
    blamed = [(found.data["action"], found.data["nodes"]) for found in result_of(outcome, "recovery").anomalies]
    assert blamed == ([("poll", [node])] if is_blamed else [])


OWN_WORKLOAD = """
import knhk

def operations(shares, random, values):
    for value in values:
        yield "write", value

PLAIN = knhk.Workload(type="notes", operations=operations)
REFUSABLE = knhk.Workload(type="notes", operations=operations, refusable=["write"])
"""


@pytest.mark.parametrize(
    ("workload", "admit", "validity"),
    [
        ("PLAIN", "pass", "valid"),
        ("PLAIN", f"assert not {LATER}", "invalid"),
        ("PLAIN", refuses(LATER), "unknown"),
        ("REFUSABLE", refuses(LATER), "valid"),
    ],
)
def test_a_users_workload_needs_no_example(tmp_path, monkeypatch, workload, admit, validity):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "own_notes.py").write_text(OWN_WORKLOAD)
    outcome = run(tmp_path, admit, type=f"own_notes:{workload}")
    assert result_of(outcome, "recovery").validity == validity
    load = {op.value for op in outcome.evidence.operations}
    assert outcome.evidence.recovery and load.isdisjoint(op.value for op in outcome.evidence.recovery)


@pytest.mark.parametrize(("seconds", "validity"), [(2, "unknown"), (100, "invalid")])
def test_a_write_that_is_only_slower_than_our_time_out_is_not_invalid(tmp_path, seconds, validity):
    admit = f"if self.now > 4 and action == 'cas': await asyncio.sleep({seconds})"
    outcome = test_recovery.run(tmp_path, admit, faults=[PAUSE], nodes=1)
    found = result_of(outcome, "recovery")
    assert found.validity == validity
    assert any("timeout_s = 5" in note for note in found.notes) == (validity == "unknown")


def own_notes_run(directory, monkeypatch, admit, more=""):
    """Return the outcome, and the writes of the repeated load."""
    monkeypatch.chdir(directory)
    (directory / "own_notes.py").write_text(OWN_WORKLOAD)
    outcome = test_recovery.run(directory, admit, more=more, type="own_notes:PLAIN", faults=[PAUSE], seconds=3)
    return outcome, [op for op in outcome.evidence.recovery if series_of(op)]


def test_a_long_time_of_errors_repeats_no_value_and_skips_no_object(tmp_path, monkeypatch):
    outcome, writes = own_notes_run(tmp_path, monkeypatch, "assert not 2.9 < self.now < 11")
    assert result_of(outcome, "recovery").validity == "valid"
    assert len({op.value for op in writes}) == len(writes)
    assert len({op.object for op in writes if op.ok}) == 2


def test_the_load_after_the_operator_repeats_no_value(tmp_path, monkeypatch):
    outcome, writes = own_notes_run(tmp_path, monkeypatch, "assert not 2.9 < self.now < 18", more=test_recovery.MARKS)
    assert any(outcome.evidence.told("recover")) and len({op.object for op in writes if op.ok}) == 2
    assert len({op.value for op in writes}) == len(writes)


def test_an_operator_that_does_not_help_excuses_no_workload_without_an_example(tmp_path, monkeypatch):
    outcome, _ = own_notes_run(tmp_path, monkeypatch, "assert self.now < 2.9", more=test_recovery.MARKS)
    assert [anomaly.name for anomaly in result_of(outcome, "recovery").anomalies] == ["not-recovered"]


def test_errors_that_outlast_the_new_values_are_unknown(tmp_path, monkeypatch):
    monkeypatch.setattr(spare_operations, "USERS_WRITES_MAX", 3)
    outcome, writes = own_notes_run(tmp_path, monkeypatch, "assert self.now < 2.9")
    assert result_of(outcome, "recovery").validity == "unknown"
    assert len({op.value for op in writes}) == len(writes) == 3
