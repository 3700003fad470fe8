"""Jepsen's histories of queues."""

from random import Random

import pytest

import knhk
from harness.support.errors import BadInput


def history(text):
    """Each part is "ACTION OUTCOME MESSAGE...", and has a process of its own."""
    for process, part in enumerate(text.split(",")):
        action, outcome, *words = part.split()
        messages = list(map(int, words))
        value = messages if action == "drain" else next(iter(messages), None)
        yield {"process": process, "type": "invoke", "f": action, "value": value if action == "enqueue" else None}
        yield {"process": process, "type": outcome, "f": action, "value": value}


def judged(text, model, **options):
    found = knhk.check(history(text), model, **options)
    return " ".join(anomaly.name for anomaly in found.anomalies) or found.validity


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("enqueue ok 1, enqueue ok 2, dequeue ok 2, drain ok 1", "valid"),
        ("enqueue ok 1, enqueue ok 2, drain ok 1", "lost"),
        ("enqueue ok 1, enqueue ok 1, drain ok 1", "lost"),
        ("enqueue ok 1, enqueue ok 2, drain ok, drain ok 2 1", "valid"),
        ("enqueue ok 1, enqueue info 2, enqueue info 3, drain ok 1 3", "valid"),
        ("enqueue ok 1, dequeue info, drain ok", "valid"),
        ("enqueue ok 1, dequeue fail, drain ok", "lost"),
        ("enqueue ok 1, enqueue ok 2, dequeue info, drain ok", "lost"),
        ("enqueue fail 1, drain ok 1", "unexpected"),
        ("dequeue ok 1, enqueue ok 1, drain ok", "unexpected"),
        ("enqueue ok 1, dequeue ok 1, drain ok 1", "duplicated"),
        ("enqueue ok 1, enqueue ok 2, drain info, drain ok", "unknown"),
        ("enqueue ok 1, drain info, drain ok 1 2", "unexpected"),
        ("enqueue ok 1, drain fail", "unknown"),
        ("drain ok, enqueue ok 1", "unknown"),
        ("dequeue ok, drain ok", "unknown"),
    ],
)
def test_messages_are_counted(text, expected):
    assert judged(text, "total-queue", repeats=False) == expected


def test_repeats_are_allowed_by_default_and_noted():
    found = knhk.check(history("enqueue ok 1, dequeue ok 1, drain ok 1"), "total-queue")
    assert found.validity == "valid" and "more than once" in found.notes[0]


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("enqueue ok 1, enqueue ok 2, drain ok 1 2", "valid"),
        ("enqueue ok 1, enqueue ok 2, drain ok 1", "lost"),
        ("enqueue ok 1, enqueue ok 2, drain info, dequeue ok", "valid"),
        ("enqueue ok 1, enqueue ok 2, dequeue ok 2, drain ok 1", "not-linearizable"),
        ("enqueue ok 1, drain ok, drain ok 1", "not-linearizable"),
    ],
)
def test_the_linearizable_queue_has_drains(text, expected):
    assert judged(text, "queue") == expected


def test_a_drain_without_a_list_is_refused():
    events = [{"process": 0, "type": type, "f": "drain", "value": 3} for type in ("invoke", "ok")]
    with pytest.raises(BadInput, match="line 2: a drain gives a list"):
        knhk.check(events, "total-queue")


@pytest.mark.parametrize("model", ["queue", "total-queue"])
def test_a_correct_queue_with_unknown_outcomes_is_valid(model):
    for random in map(Random, range(100)):
        queue, parts = [0], ["enqueue ok 0"]
        for message in range(1, 9):
            outcome, enqueues = random.choice(["ok", "ok", "info", "fail"]), random.random() < 0.6
            happens = outcome == "ok" or (outcome == "info" and random.random() < 0.5)
            taken = queue.pop(0) if happens and not enqueues and queue else ""
            queue += [message] * (happens and enqueues)
            parts.append(f"enqueue {outcome} {message}" if enqueues else f"dequeue {outcome} {taken}")
        assert judged(", ".join([*parts, f"drain ok {' '.join(map(str, queue))}"]), model) == "valid", parts
