"""The messages of a simulated run are recorded without changing the run, and its page draws them."""

import sys
from pathlib import Path

import pytest

import knhk
from harness.backends.simulator import messages
from harness.backends.simulator.messages import MessageRecorder, reference_label, text_label
from harness.backends.simulator.tcpip.frames import DATA, SEGMENT
from harness.backends.simulator.tcpip.stack import label as frame_label
from harness.report.marks import OPERATIONS_MAX, marks_of
from harness.report.messages import DRAWN_MAX, listing
from harness.report.run_page import run_page
from harness.report.stored import read_run
from harness.run.execution import execute
from harness.run.records.store import MESSAGES, read_messages
from harness.subjects.subject import read_subject
from tests.harness.aio.programs_here import a_program, run_alone, starting_with

SENDS_ONCE = """
import json
from harness.node import Answer, Send

class Node:
    def __init__(self, config, records): self.peers, self.seen = config.peers, set()
    def submit(self, now, request):
        if request.action == "add":
            self.seen.add(request.value)
            yield from (Send(peer, b"<add> " + json.dumps(request.value).encode()) for peer in self.peers)
        yield Answer(request, None if request.action == "add" else self.seen)
    def receive(self, now, peer, frame): self.seen.add(json.loads(frame[6:]))
    start = timer = persisted = lambda *_: None
"""
CAMPAIGN = """
name = "once"
shows = "No write is lost."
cluster.nodes = 3
load.duration_s = 2
workloads = [{ type = "gset", rate = 30 }]
faults = [{ %s, start_s = 0.5, duration_s = 1 }]
"""
PARTITION = 'fault = "cut", shape = "isolate-one"'


@pytest.fixture
def run(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", list(sys.path))
    Path("sends_once.py").write_text(SENDS_ONCE)
    Path("subject.toml").write_text('name = "sends-once"\npython = "sends_once:Node"\ntypes = ["gset"]\n')

    def run(fault=PARTITION):
        Path("once.toml").write_text(CAMPAIGN % fault)
        return knhk.run("once.toml", subject="subject.toml")

    yield run
    sys.modules.pop("sends_once", None)


@pytest.mark.parametrize(("fault", "fate"), [(PARTITION, "dropped"), ('fault = "kill", nodes = [1]', "target down")])
def test_each_message_has_its_fate_and_the_run_is_the_same(run, fault, fate):
    result = run(fault)
    recorded = read_messages(result.path).messages
    operations = (*result.evidence.operations, *result.evidence.recovery)
    assert len(recorded) == 2 * sum(op.ok and op.writes for op in operations)
    last_writes = result.evidence.recovery[0].start_ns  # the run does not wait for their messages
    assert {message.fate for message in recorded if message.sent < last_writes} == {"delivered", fate}
    assert all(0.49e9 <= message.sent <= 1.5e9 for message in recorded if message.fate == fate)
    assert execute(result.plan, subject=read_subject(Path("subject.toml"))).trace_hash == result.trace_hash
    page = run_page(read_run(result.path)).partition('class="legend"')[0]
    assert 0 < page.count('class="lost"') <= page.count('class="send"') <= DRAWN_MAX


def test_the_smallest_schedule_shows_the_dropped_message_as_text(run):
    result = run()
    knhk.shrink(result)
    page = run_page(read_run(result.path))
    assert ">dropped</tspan>" in page and "&lt;add&gt;" in page and "<add>" not in page
    assert "Claim under test: </strong>No write is lost." in page


def test_a_full_record_says_so(run, monkeypatch):
    monkeypatch.setattr(messages, "MESSAGES_MAX", 5)
    path = run().path
    assert len(read_messages(path).messages) == 5 and "The record was full at" in run_page(read_run(path))


def test_a_run_opens_with_a_damaged_record_and_without_one(run):
    path = run().path
    (path / MESSAGES).write_text("{")
    assert "is not a record of messages" in run_page(read_run(path))
    (path / MESSAGES).unlink()
    page = run_page(read_run(path))
    assert "Sequence diagram" in page and 'class="send"' not in page


def test_equal_frames_that_overtake_each_other_keep_their_times():
    recorder, frame = MessageRecorder(text_label), b"ping"
    recorder.sent(1, 0, 1, frame, [(9, frame)])
    recorder.sent(2, 0, 1, frame, [(3, frame), (4, frame)])
    for now in (3, 4):
        recorder.arrived(now, 0, 1, frame, None)
    assert [(message.sent, message.arrived) for message in recorder.record.messages] == [(1, None), (2, 3), (2, 4)]


@pytest.mark.parametrize(
    ("frame", "label"),
    [(b"", "0 bytes"), (b"\x00a", "2 bytes"), (b"\x93ab", "3 bytes"), ("☃".encode() * 999, "☃" * 80 + "…" + "☃" * 40)],
    ids=range(4),
)
def test_any_frame_has_a_short_label(frame, label):
    assert (text_label(frame), reference_label(frame)) == (label, "malformed frame")


def test_a_frame_has_a_label_if_the_decoder_under_test_fails(monkeypatch):
    monkeypatch.setattr("harness.backends.simulator.messages.decode_frame", lambda frame, bytes_max: 1 / 0)
    assert reference_label(b"x") == "malformed frame"


def test_a_long_table_has_the_first_and_last_messages_with_data():
    labels = [label for number in range(400) for label in ("SYN", f"data {number};", "ACK")]
    page = "".join(
        listing([messages.Message(0, 0, 1, label, 1, "delivered", 1) for label in labels], 0, messages.Messages())
    )
    assert [number for number in range(400) if f"data {number};" in page] == [*range(150), *range(250, 400)]
    assert "ACK" not in page and "1200 recorded" in page


def test_a_request_and_its_reply_differ():
    request, reply = (SEGMENT.pack(DATA, *ports, 0, 0, 0) + b"hi" for ports in ((40000, 7000), (7000, 40000)))
    assert (frame_label(request), frame_label(reply)) == ("TCP to 7000: hi", "TCP from 7000: hi")


@pytest.mark.parametrize(
    ("links", "said"), [("[[0, 2], [1, 2]]", ": from 0 1 to 2"), ("[[0, 2], [1, 2], [2, 0], [2, 1]]", ": 0 1 | 2")]
)
def test_the_label_of_a_partition_has_its_direction(run, links, said):
    assert said in run_page(read_run(run(f'fault = "cut", links = {links}').path))


def test_the_reads_of_the_harness_do_not_hide_an_early_fault(tmp_path):
    subject = a_program(tmp_path, starting_with("pass"))
    pause = {"fault": "pause", "nodes": [1], "start_s": 0, "duration_s": 0.001, "required": False}
    tables = {"cluster": {"nodes": 2, "deadline_s": 10}, "workloads": [{"type": "gset", "rate": 4}], "faults": [pause]}
    result = run_alone(subject, **tables)
    assert len(result.evidence.operations) > OPERATIONS_MAX
    anomaly = next(found for check in result.verdict.results for found in check.anomalies if found.name == "lost-write")
    assert "injected" in {mark.kind for mark in marks_of(result.evidence, anomaly)}
