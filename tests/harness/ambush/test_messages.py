"""The kinds of messages, which of them may arrive again, and what a subject's claims leave of an ambush."""

import pytest
from msgspec.structs import replace

from faults.kinds.old_messages import Sent
from harness.backends.simulator.message_kinds import Content, kind_of_message
from harness.backends.simulator.steps import Steps
from harness.backends.simulator.tcpip.frames import ACK, DATA, SEGMENT, content_of
from harness.backends.simulator.wiretap import Wiretap
from harness.fit.runnable.obstacles import plan_obstacles
from harness.subjects.subject import REFERENCE, read_subject
from tests.harness.ambush.rafts import ambush_plan, raft


@pytest.mark.parametrize(
    ("payload", "kind"),
    [
        (b'["vote", 3]', "vote"),
        (b'{"src": "n1", "body": {"msg_id": 4, "type": "append_entries"}}', "append_entries"),
        (b'\x00\x00\x00\x0e{"kind": "ack"}', "ack"),
        (b"POST /raft/vote?term=7 HTTP/1.1\r\n", "POST /raft/vote"),
        (b"[7, 1]", "6 bytes"),
        (bytes(24), "24 bytes"),
        (bytes(300), "about 512 bytes"),
    ],
)
def test_a_kind_is_a_name_or_a_size(payload, kind):
    assert kind_of_message(payload) == kind


def tapped(content_of):
    steps, seen = Steps(ambush_plan(REFERENCE, 0, "swarm-traps")), []
    steps.listen(["send"], seen.append)
    return Wiretap(steps, content_of), seen


def test_a_segment_that_tcp_repeats_or_that_is_bare_is_no_message():
    wiretap, seen = tapped(content_of)
    for kind, number, payload in ((DATA, 1, b"a"), (ACK, 1, b""), (DATA, 1, b"a"), (DATA, 2, b"bb")):
        wiretap.sent(0, 1, SEGMENT.pack(kind, 80, 81, 7, number, 0) + payload)
    assert [(step.what, step.is_stream) for step in seen if step.what] == [("1 bytes", True), ("2 bytes", True)]


def test_without_copies_only_a_lost_message_arrives_late():
    wiretap, _ = tapped(Content)
    arrived, under_way, lost = (b'["vote", %d]' % term for term in range(3))
    for frame in (arrived, under_way, lost):
        wiretap.sent(0, 1, frame)
    wiretap.arrived(0, 1, arrived, is_received=True)

    def taken(*, copies):
        return [wiretap.take(Sent(0, 1, "vote", number), copies=copies, in_flight=[under_way]) for number in (1, 2, 3)]

    assert taken(copies=False) == [None, None, lost]
    assert taken(copies=False) == [None, None, None]
    assert taken(copies=True) == [arrived, under_way, lost]


def test_an_old_message_that_no_longer_exists_is_the_last_one_to_its_target():
    wiretap, _ = tapped(Content)
    wiretap.sent(0, 1, b'["vote", 1]')
    wiretap.sent(0, 2, b'["vote", 2]')
    assert wiretap.take(Sent(0, 1, "vote", 9), copies=True, in_flight=[]) == b'["vote", 1]'
    assert wiretap.take(Sent(1, 0, "vote", 1), copies=True, in_flight=[]) is None


@pytest.mark.parametrize(
    ("tolerates", "means"),
    [("[]", {"pause", "late"}), ('["duplicates", "kills"]', {"pause", "late", "duplicate", "kill-keep"})],
)
def test_a_maelstrom_program_gets_only_what_it_must_tolerate(tolerates, means, tmp_path):
    keys = f'name = "kv"\nmaelstrom = ["true"]\ntypes = ["lin-kv"]\ntolerates = {tolerates}'
    (tmp_path / "subject.toml").write_text(keys)
    ambush, latency_until_the_heal = ambush_plan(read_subject(tmp_path / "subject.toml"), 0).faults
    assert latency_until_the_heal.fault.needs() == ["latency"]
    assert set(ambush.fault.means) == means


def test_real_nodes_get_no_ambush(tmp_path):
    subject = raft(tmp_path)
    plan = ambush_plan(subject, 0, backend="local")
    assert "the local backend has no ambush faults" in plan_obstacles(plan, "local", subject)


def test_a_subject_without_a_majority_gets_only_traps(tmp_path):
    plans = [ambush_plan(replace(raft(tmp_path), majority=False), seed) for seed in range(5)]
    assert all(plan.faults[0].fault.traps and not plan.faults[0].fault.terms for plan in plans)
