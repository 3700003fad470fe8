"""What a new user reads about a first failure: which one `show` takes, and the words for it."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from checkers.compose import check
from checkers.history import FaultEvent, History, NodeEvent, SubjectEntry
from harness.backends.simulator.messages import Message, Messages
from harness.cli.parser import main
from harness.explain import show
from harness.explain.conditions import condition_lines
from harness.explain.event_choice import around
from harness.explain.event_words import EventWords
from harness.explain.maelstrom_words import MESSAGES_SHOWN, words_of_workload
from harness.explain.schedule import schedule_lines, shrunk_failure
from harness.fit.fit import SIMULATOR, plan_for
from harness.plan.campaign import campaign_from
from harness.plan.scheduling import Scheduling
from harness.run.execution import execute
from harness.run.records.store import PRESENTED, VERDICT, RunDirectory, note_presented, passed_since
from harness.shrink.smallest import where_messages_are
from tests.checkers.histories import Book, header
from tests.checkers.test_deadline import read_after

KILLS = [{"fault": "kill", "nodes": [1], "start_s": 0.01 + 0.02 * n, "duration_s": 0.01} for n in range(15)]


def plan_with(faults):
    tables = {"cluster": {"nodes": 2}, "load": {"duration_s": 0.4}, "workloads": [{"type": "gset", "rate": 30}]}
    campaign = campaign_from({"name": "x", "shows": "x", "faults": faults, **tables}, source="x")
    return plan_for(campaign, 0, SIMULATOR, source="x")


@pytest.fixture(scope="module")
def run():
    plan = plan_with([])
    return execute(replace(plan, operations=plan.operations[:2]))


def of_maelstrom(history):
    return History(replace(history.header, subject=SubjectEntry("node", maelstrom="broadcast")), history.events)


def test_show_takes_the_failure_that_the_sweep_printed_until_there_is_a_newer_one(run, tmp_path, capsys):
    def fail():
        directory = RunDirectory.in_store(tmp_path, "x", 0)
        execute(run.plan, directory=directory)
        verdict = directory.path / VERDICT
        verdict.write_text(verdict.read_text().replace('"valid"', '"invalid"', 1))
        return directory.path

    def shown():
        assert main(["show", str(tmp_path)]) == 0
        return Path(capsys.readouterr().out.splitlines()[0].partition(": ")[2])

    first, _ = fail(), fail()
    note_presented(tmp_path, first)
    assert shown() == first
    later = fail()
    assert shown() == later
    assert not passed_since(tmp_path, later)
    note_presented(tmp_path, None)
    assert shown() == later and passed_since(tmp_path, later)
    (tmp_path / PRESENTED).write_text("{")
    assert shown() == later


def test_show_without_a_store_says_that_there_are_no_runs(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    assert main(["show"]) == 64 and "has no runs yet" in capsys.readouterr().err
    assert main(["show", "misspelt"]) == 64 and "is neither a file" in capsys.readouterr().err


def test_of_many_kills_the_timeline_has_the_one_after_the_cited_write():
    words = EventWords(execute(plan_with(KILLS)).history)
    write = next(op for op in words.evidence.operations if op.writes and op.ok)
    cited = [write.completed_at, max(words.operations)]
    next_kill = next(line for line, event in words.evidence.faults if event.stage == "injected" and line > cited[0])
    lines = around(words, cited)
    assert next_kill in lines and sum(isinstance(words.event(line), FaultEvent) for line in lines) == 14
    assert list(show._what_happened(words, cited, None))[-1] == "  not shown here: 8 other faults"


@pytest.mark.parametrize("count", [MESSAGES_SHOWN, MESSAGES_SHOWN + 1])
def test_few_messages_are_steps_and_for_many_a_line_says_where_they_are(run, count):
    words = EventWords(of_maelstrom(run.history))
    messages = Messages([Message(n, 1, 0, f"gossip {n}", 9, "delivered", n + 5) for n in range(count)])
    steps = [line for line in schedule_lines(run.plan, words, messages=messages) if "node 0 gets from node 1" in line]
    pointers = where_messages_are(Path("run"), messages, is_maelstrom=True)
    assert (len(steps), len(pointers)) == ((count, 0) if count == MESSAGES_SHOWN else (0, 1))


def test_a_shrunk_failure_counts_its_steps(run):
    plan = replace(run.plan, operations=tuple(replace(op, action="add") for op in run.plan.operations))
    words = words_of_workload("broadcast")
    assert shrunk_failure("a/b: add, add", plan, words) == "a/b, shrunk to 2 steps: broadcast, broadcast"
    assert shrunk_failure("crashes/crash (Error: no)", plan) == "crashes/crash (Error: no)"


def test_stalls_last_as_long_as_the_load(run):
    lines = condition_lines(replace(run.plan, scheduling=Scheduling(stall_share=0.03)), "sim")
    assert "    throughout the load: 3 % of a thread's system calls are delayed by up to 10 ms" in lines


def test_a_time_out_is_no_refusal_and_a_busy_machine_is_no_report_of_the_node():
    book = Book(header(s="gset"))
    book.read(0, [7])
    invoke, complete = book.history.events
    timed_out = replace(complete, t=invoke.t + 10**9, outcome="fail", value=None, error="time-out")
    starved = NodeEvent(node=0, name="starved", monotonic=0, wall=0, t=timed_out.t, data={"for_ns": 224_298_598})
    words = EventWords(History(book.history.header, [invoke, timed_out, starved]))
    assert words.say(3).endswith("no answer within 1 s")
    assert words.say(4).endswith("the harness saw no idle CPU on its machine for 224 ms")


@pytest.mark.parametrize(("waited_ms", "is_named"), [(300, False), (1500, True)])
def test_show_names_the_deadline_if_a_lost_write_may_only_be_late(waited_ms, is_named):
    book = Book(header(nodes=1, s="gset"))
    book.add(0, 7)
    read_after(book, waited_ms, [], "s")
    history = book.history
    lines = show.explanation(history, check(history, names=["durability"]))
    assert any("`deadline_s`" in line for line in lines) == is_named
