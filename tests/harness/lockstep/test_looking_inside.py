"""The logs and messages of a failed run of a server, in `show` and on its page."""

import pytest

from harness.backends.simulator.messages import Message, Messages
from harness.explain.event_words import EventWords
from harness.explain.show import explanation
from harness.explain.timeline import message_rows
from harness.report.run_page import run_page
from harness.report.stored import read_run
from harness.run.execution import execute
from harness.run.records.store import read_messages
from harness.subjects.subject import read_subject
from harness.support.output import plain
from tests.harness.lockstep import test_server_runs
from tests.harness.lockstep.test_server_runs import run_tiny

pytestmark = test_server_runs.pytestmark
PANIC = "panic: <b>the journal</b> is too long"


@pytest.fixture(scope="module")
def crashed(tmp_path_factory):
    kill = '{ fault = "kill", nodes = [0], start_s = 0.5, duration_s = 0.1 }'
    return run_tiny(tmp_path_factory.mktemp("panics"), "panics", kill)


def test_the_headline_is_the_first_fatal_line(crashed):
    (crash,) = [one for result in crashed.verdict.results for one in result.anomalies if one.name == "node-crashed"]
    assert crash.message == f"node 0 crashed: exit code 2: {PANIC}"


def test_a_failing_run_keeps_its_whole_log(crashed):
    log = (crashed.path / "log.txt").read_text()
    assert log.count("node 0 print: replaying entry") == 3000 and log.count("created by main") == 1500


def test_show_has_the_log_between_the_fault_and_the_crash(crashed):
    lines = list(explanation(crashed.history, crashed.verdict, messages=read_messages(crashed.path)))
    text = "\n".join(map(plain, lines))
    parts = ["BEGINS", "node 0 | replaying entry 0  (and 2,999 like it)", f"node 0 | {PANIC}", "| created by main"]
    places = [text.index(part) for part in parts]
    assert places == sorted(places) and text.index("node 0 crashed: exit", places[-1])
    assert "node 1 → node 0: UDP [" in text and text.count("created by main") < 20


def test_an_unreadable_message_is_shown_if_it_came_late_to_the_cited_node(crashed):
    (crash,) = [one for result in crashed.verdict.results for one in result.anomalies if one.name == "node-crashed"]
    words = EventWords(crashed.history)
    line = max(crash.events)
    crash_ns = words.begin_ns + round(words.seconds(line) * 1e9)

    def message(size, sent_ms, arrived_ms, target=0):
        sent, arrived = (crash_ns + ms * 10**6 for ms in (sent_ms, arrived_ms))
        return Message(sent, 1 - target, target, f"TCP to 7000: {size} bytes", size, "delivered", arrived)

    to_another_node, afterwards, prompt = message(1, -590, -1, target=1), message(2, -580, 1), message(3, -2, -1)
    record = Messages([to_another_node, afterwards, message(72, -551, -1), message(73, -540, -1), prompt])
    (row,) = message_rows(words, record, [line], 6)
    assert row.text == "node 1 → node 0 (arrives after 550 ms): TCP to 7000: 72 bytes  (and 1 more late message)"
    assert row.at_ns == crash_ns - words.begin_ns - 10**6


def test_the_page_has_the_log_as_text(crashed):
    page = run_page(read_run(crashed.path))
    assert "node 0 | panic: &lt;b&gt;the journal" in page and "<b>the journal" not in page
    assert "lines are only in the file" in page


def test_the_trace_is_the_same_without_any_record(crashed):
    subject = read_subject(crashed.path.parents[2] / "tiny.toml")
    unstored = execute(crashed.plan, subject=subject, record_messages=False, repeat=False)
    assert crashed.trace_hash and unstored.trace_hash == crashed.trace_hash
    assert [one.anomalies for one in unstored.verdict.results] == [one.anomalies for one in crashed.verdict.results]
