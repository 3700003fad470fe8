"""A node that is stuck after the heal is found: by new writes, in one wait, and also on a busy machine."""

import shutil
from pathlib import Path

import pytest

import knhk
from checkers.compose import check
from checkers.history import History, NodeEvent
from harness.fit.fit import RunTarget, plan_for
from harness.run.execution import execute, retry_reason
from harness.run.records.recorder import Recorder
from harness.search.seeds.neighbours import needs_retry_alone
from harness.subjects.subject import read_subject
from tests.harness.aio.programs_here import a_program

SECOND = 10**9
DEADLINE_S = 10
AFTER_THE_LOAD = "written_at > 1.7"
NODE_2_STOPS = f"self.node.number != 2 or not {AFTER_THE_LOAD}"


def run(directory, sees="True", *, type="gset", read="pass", toml="", **workload):
    """The load writes for 1.5 s, and the heal comes after 2 s."""
    shutil.copy(Path(__file__).with_name("one_log.py"), directory)
    source = "from one_log import *\nfrom knhk import Refused\nclass Subject(OneLog):\n"
    source += f"    def sees(self, written_at, writer):\n        return {sees}\n"
    source += f"    async def read(self, key):\n        {read}\n        return await super().read(key)\n"
    source += "async def start(node):\n    return Subject(node)\n"
    toml = f'networked = false\n{toml}\noptions.type = "{type}"'
    subject = read_subject(a_program(directory, source, type=type, toml=toml))
    workloads = [{"type": type, "rate": 20, "objects": 1, **workload}]
    campaign = knhk.campaign("x", cluster={"nodes": 3}, load={"duration_s": 2, "quiet_s": 0.5}, workloads=workloads)
    return execute(plan_for(campaign, 1, RunTarget(subject=subject), source="x"), subject=subject, repeat=False)


def anomalies(verdict, checker="recovery"):
    return next(result for result in verdict.results if result.checker == checker).anomalies


def seconds_after_the_heal(outcome):
    return (outcome.evidence.end - outcome.evidence.healed) / SECOND


TYPES = ["gset", "gcounter", "lwwregister", "owned-keys", "list-append"]


@pytest.mark.parametrize("type", TYPES)
def test_a_node_that_has_the_last_write_and_gets_no_more_is_invalid(tmp_path, type):
    verdict = run(tmp_path, NODE_2_STOPS, type=type).verdict
    assert [result.checker for result in verdict.results if result.validity != "valid"] == ["recovery"]
    assert {(found.name, *found.data["nodes"]) for found in anomalies(verdict)} == {("not-recovered", 2)}


@pytest.mark.parametrize("type", TYPES)
def test_equal_nodes_must_show_the_new_writes_too(tmp_path, type):
    assert anomalies(run(tmp_path, f"not {AFTER_THE_LOAD}", type=type).verdict)[0].data["nodes"] == [0, 1, 2]


def test_nodes_that_each_show_only_their_own_new_write_differ(tmp_path):
    verdict = run(tmp_path, f"writer == self.node.number or not {AFTER_THE_LOAD}", type="lwwregister").verdict
    assert "the reads differ" in anomalies(verdict)[0].message


@pytest.mark.parametrize("type", TYPES)
def test_a_new_write_has_a_whole_deadline_to_arrive(tmp_path, type):
    assert run(tmp_path, f"{NODE_2_STOPS} or self.now > written_at + 9", type=type).verdict.validity == "valid"


GONE = "if self.now > 2: raise LookupError('no such stream')"


def test_nodes_that_do_not_answer_get_their_deadline_once(tmp_path):
    outcome = run(tmp_path, read=GONE)
    assert outcome.verdict.validity == "invalid"
    assert DEADLINE_S < seconds_after_the_heal(outcome) < DEADLINE_S + 1


@pytest.mark.parametrize("reads", [0.3, 0])
def test_all_final_reads_fail_although_a_read_after_the_heal_succeeded(tmp_path, reads):
    once = "self.reads = getattr(self, 'reads', 0) + (self.now > 2)\n        if self.reads > 1: raise LookupError"
    [anomaly] = anomalies(run(tmp_path, read=once, reads=reads).verdict)
    assert anomaly.data["nodes"] == [0, 1, 2] and "no final read succeeded" in anomaly.message


@pytest.fixture
def busy(monkeypatch):
    """The machine of each run is full all the time.  A test may change what its events say."""
    data, append = {"own": False}, Recorder.append
    told_until = [0]

    def appending(recorder, event):
        if event.t - told_until[0] > SECOND // 2:
            lasted, told_until[0] = event.t - told_until[0], event.t
            times = {"monotonic": event.t, "wall": 0, "t": event.t}
            append(recorder, NodeEvent(node=0, name="starved", data={"for_ns": lasted, **data}, **times))
        append(recorder, event)

    monkeypatch.setattr(Recorder, "append", appending)
    monkeypatch.setattr("harness.run.forked._has_code_of_user", lambda plan: True)  # the runner stays in this process
    return data


SLOWLY = "await asyncio.sleep(0.3 * (self.now > 2))"
LACKS_THE_LAST = "self.node.number != 2 or written_at < 1 or writer == 2"


REFUSES = "if self.now > 2: raise Refused('starting up')"
FALLS_BEHIND = "self.node.number != 2 or written_at < self.now / 60 or writer == 2"


@pytest.mark.parametrize(
    ("sees", "read", "checker"),
    [
        (LACKS_THE_LAST, "pass", "durability"),
        (LACKS_THE_LAST, SLOWLY, "durability"),
        (FALLS_BEHIND, "pass", "durability"),
        (NODE_2_STOPS, SLOWLY, "recovery"),
        ("True", GONE, "recovery"),
        ("True", REFUSES, "recovery"),
    ],
    ids=["apart", "slow answers", "too slow to catch up", "behind new writes", "errors", "refusals"],
)
def test_on_a_busy_machine_nodes_that_answer_are_judged_after_more_time(tmp_path, busy, sees, read, checker):
    outcome = run(tmp_path, sees, read=read)
    assert anomalies(outcome.verdict, checker)
    assert retry_reason(outcome) is None and not needs_retry_alone(outcome)


@pytest.mark.parametrize(
    ("sees", "read"),
    [(f"{LACKS_THE_LAST} or self.now > 27", "pass"), ("True", "if 2 < self.now < 27: raise Refused('starting up')")],
    ids=["catches up", "starts"],
)
def test_on_a_busy_machine_nodes_have_three_deadlines(tmp_path, busy, sees, read):
    verdict = run(tmp_path, sees, read=read, reads=0.1).verdict
    assert verdict.validity == "valid" and "2 more deadlines" in str(verdict.notes)


@pytest.mark.parametrize(
    "read", ["if self.now > 2: raise ConnectionRefusedError", "await asyncio.sleep(60 * (self.now > 2))"]
)
def test_load_may_explain_nodes_that_do_not_answer(tmp_path, busy, read):
    verdict = run(tmp_path, read=read).verdict
    assert verdict.validity == "unknown" and "no idle CPU" in str(verdict.results)


def test_the_runs_own_load_does_not_excuse_that_no_final_read_succeeds(tmp_path, busy):
    busy["own"] = True
    assert anomalies(run(tmp_path, read="await asyncio.sleep(60 * (self.now > 2))").verdict)


def test_answers_for_one_deadline_are_too_few(tmp_path):
    outcome = run(tmp_path, NODE_2_STOPS)
    end = outcome.evidence.end
    full = NodeEvent(node=0, name="starved", monotonic=end, wall=0, t=end, data={"for_ns": end})
    verdict = check(History(outcome.history.header, [*outcome.history.events, full]))
    assert (verdict.validity, verdict.load) == ("unknown", "outside")
