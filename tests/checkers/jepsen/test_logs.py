"""Jepsen's and Maelstrom's kafka workload: each anomaly, and the histories that only look like one."""

import json
from random import Random

import pytest

import knhk
from checkers.jepsen import edn
from checkers.jepsen.kafka.judge import OF_LOGS

A, B, C = [0, "a"], [1, "b"], [5, "c"]


def op(process, f, value, answer=None, outcome="ok"):
    return [
        {"process": process, "type": "invoke", "f": f, "value": value},
        {"process": process, "type": outcome, "f": f, "value": value if answer is None else answer},
    ]


def send(entry, process=0, outcome="ok", key=7):
    return op(process, "send", [["send", key, entry[1]]], [["send", key, entry]] if outcome == "ok" else None, outcome)


def poll(*entries, process=1):
    return op(process, "poll", [["poll"]], [["poll", {7: list(entries)}]])


def crash(process):
    return [{"process": process, "type": type, "f": "crash"} for type in ("invoke", "info")]


def txn(*steps, outcome="ok", process=1):
    asked = [["poll"] if step[0] == "poll" else ["send", step[1], step[2][1]] for step in steps]
    return op(process, "txn", asked, list(steps), outcome)


def rebalanced(key, operation):
    return [operation[0], {**operation[1], "rebalance-log": [{"keys": [key]}]}]


SENT = [send(A), send(B), send(C)]
ALL_POLLED = poll(A, B, C, process=2)
ASSIGN, SUBSCRIBE = op(1, "assign", [7]), op(1, "subscribe", [7])
SEEK = [{**event, "seek-to-beginning?": True} for event in ASSIGN]


def judged(operations):
    found = knhk.check([event for operation in operations for event in operation], "kafka")
    return " ".join(anomaly.name for anomaly in found.anomalies) or found.validity


@pytest.mark.parametrize(
    ("operations", "expected"),
    [
        ([*SENT, poll(A), poll(), poll(B, C)], "valid"),
        ([*SENT, poll(A), poll(C)], "skipped-entry"),
        ([*SENT, poll(A, C), ALL_POLLED], "skipped-entry"),
        ([*SENT, poll(B, C)], "lost-entry"),
        ([*SENT, poll(B, C), ALL_POLLED], "valid"),
        ([*SENT, poll(A)], "unknown"),
        ([*SENT, SEEK, poll(A, B), poll()], "lost-entry"),
        ([*SENT, SEEK, poll(A, B)], "unknown"),
        ([SEEK, poll(), *SENT, poll(A, B, process=2)], "unknown"),
        ([*SENT, poll()], "unknown"),
        ([*SENT, poll(A, B), poll(B)], "repeated-entry"),
        ([*SENT, poll(B, A)], "reordered-entry"),
        ([*SENT, poll(A, B), ASSIGN, poll(A), ALL_POLLED], "repeated-entry"),
        ([*SENT, poll(A), ASSIGN, poll(C), ALL_POLLED], "skipped-entry"),
        ([*SENT, poll(A), op(1, "assign", [8]), ASSIGN, poll(C), ALL_POLLED], "valid"),
        ([*SENT, poll(A, B), SEEK, poll(A, B, C)], "valid"),
        ([*SENT, poll(A), SEEK, poll(C), ALL_POLLED], "skipped-entry"),
        ([*SENT, poll(A, B), op(1, "assign", [7], outcome="fail"), poll(A)], "repeated-entry"),
        ([*SENT, poll(A, B), crash(1), poll(A, B, C)], "valid"),
        ([*SENT, poll(A), op(1, "poll", [["poll"]], outcome="info"), poll(C), ALL_POLLED], "valid"),
        ([*SENT, SUBSCRIBE, poll(A), poll(C), poll(B)], "valid"),
        ([*SENT, SUBSCRIBE, poll(A), poll(C)], "lost-entry"),
        ([*SENT, SUBSCRIBE, poll(A, C), ALL_POLLED], "skipped-entry"),
        ([*SENT, SUBSCRIBE, ASSIGN, poll(A), poll(C), ALL_POLLED], "skipped-entry"),
        ([send(A, outcome="info"), send(B, process=3), poll(B)], "valid"),
        ([send(A, outcome="info"), poll(A)], "valid"),
        ([send([None, "a"]), poll(A)], "valid"),
        ([send(A, outcome="fail"), poll(A)], "phantom-entry"),
        ([send(A, key=8), poll(A)], "phantom-entry"),
        ([send(A), send([0, "b"], process=3), poll(A)], "offset-conflict"),
        ([send(A), poll(A, [1, "a"])], "repeated-entry"),
        ([send(B), send(A), poll(A, B)], "reordered-entry"),
        ([send(B), send(A, process=3), poll(A, B)], "valid"),
        ([send(A), txn(["poll", {7: [A]}], ["send", 7, B]), poll(B)], "valid"),
        ([txn(["send", 7, B], ["send", 7, A]), poll(A, B)], "reordered-entry"),
        ([*SENT, txn(["poll", {7: [A]}], ["poll", {7: [C]}]), ALL_POLLED], "skipped-entry"),
        ([*SENT, SUBSCRIBE, txn(["poll", {7: [A]}], ["poll", {7: [C]}]), ALL_POLLED], "skipped-entry"),
        ([*SENT, SUBSCRIBE, rebalanced(7, txn(["poll", {7: [A]}], ["poll", {7: [C]}])), ALL_POLLED], "valid"),
        ([*SENT, SUBSCRIBE, rebalanced(8, txn(["poll", {7: [A]}], ["poll", {7: [A]}])), ALL_POLLED], "repeated-entry"),
        ([txn(["send", 7, A], ["poll", {7: [A]}])], "precommitted-read"),
        ([txn(["send", 7, A], ["send", 8, A], outcome="info"), poll(A)], "valid"),
        ([txn(["send", 8, A], ["send", 7, A], outcome="info"), send(B), poll(B)], "valid"),
        ([txn(["send", 7, B], ["send", 7, A], outcome="info"), poll(A, B, process=2)], "reordered-entry"),
        ([send([None, "b"]), send([None, "a"]), poll(A, B)], "reordered-entry"),
        ([send([None, "a"]), send(B), poll(B)], "unknown"),
        ([send(A), poll(A), txn(["poll", {7: [[1, "a"]]}], outcome="fail")], "repeated-entry"),
        ([*SENT, poll(A), txn(["poll", {7: [B]}], outcome="fail"), poll(B, C)], "valid"),
        ([*SENT, poll(A), txn(["poll", {7: [B]}], outcome="fail"), poll(C)], "skipped-entry"),
        ([*SENT, txn(["poll", {7: [A]}], outcome="fail"), poll(B, C, process=2)], "lost-entry"),
        ([*SENT, txn(["poll", {7: [A]}], outcome="info"), poll(B, C, process=2)], "unknown"),
        ([send(A, outcome="fail"), send(A), poll(A)], "valid"),
        ([send(A), op(1, "debug-topic-partitions", [7]), op(1, "poll", [["poll"]]), poll(A)], "valid"),
    ],
)
def test_the_answers_decide(operations, expected):
    assert judged(operations) == expected


def test_json_makes_strings_of_the_keys_of_a_poll(tmp_path):
    (tmp_path / "h.jsonl").write_text("".join(f"{json.dumps(event)}\n" for event in [*send(A), *send(B), *poll(A)]))
    found = knhk.check(tmp_path / "h.jsonl", "kafka")
    assert found.validity == "unknown" and "in key \"7\", 'b' at offset 1" in found.notes[0]


def test_transactions_do_not_poll_each_others_sends():
    first = txn(["send", 8, A], ["poll", {7: [A]}])
    second = txn(["send", 7, A], ["poll", {8: [A]}], process=2)
    assert judged([first[:1], second, first[1:]]) == "G1c"


def test_a_send_is_not_polled_before_what_its_transaction_has_polled_was_sent():
    relay = txn(["poll", {8: [A]}], ["send", 7, A])
    source, early_poll = send(A, key=8), poll(A, process=2)
    assert judged([relay[:1], early_poll, source, relay[1:]]) == "G1c"
    assert judged([relay[:1], source, early_poll, relay[1:]]) == "valid"


@pytest.mark.parametrize(
    "dumps", [json.dumps, lambda event: edn.dumps({edn.Keyword(name): event[name] for name in event})]
)
def test_the_marks_of_a_file_are_read(dumps, tmp_path):
    moved = rebalanced(7, txn(["poll", {7: [C]}], ["poll", {7: [A]}]))
    operations = [*SENT, poll(A, B), SEEK, poll(A, B), SUBSCRIBE, moved]
    (tmp_path / "h").write_text("".join(f"{dumps(event)}\n" for operation in operations for event in operation))
    assert knhk.check(tmp_path / "h", "kafka").validity == "valid"


def test_a_log_has_the_polls_of_failed_calls_and_says_what_it_lacks(tmp_path):
    calls = [("ok", "send", "[[:send 7 1]]", "[[:send 7 [0 1]]]"), ("ok", "assign", "[7]", "[7]")]
    calls += [("fail", "txn", "[[:poll]]", "[[:poll {7 [[1 1]]}]]\t:aborted")]
    lines = [f"0\t:invoke\t:{f}\t{asked}\n0\t:{kind}\t:{f}\t{answer}\n" for kind, f, asked, answer in calls]
    (tmp_path / "h.log").write_text("".join(lines))
    found = knhk.check(tmp_path / "h.log", "kafka")
    assert found.anomalies[0].name == "repeated-entry" and OF_LOGS in found.notes


@pytest.mark.parametrize(
    ("operations", "message"),
    [
        ([send(A), op(1, "commit", 1)], 'line 4: the model has no "commit"'),
        ([send(A), op(1, "send", [["send", 7]])], "line 4: a step is"),
        ([send(A), op(1, "poll", [["poll"]], [])], "line 4: a poll and its completion"),
        ([op(1, "poll", [["poll"]], [["poll", [A]]])], "line 2: a poll gives a map"),
        ([poll(["x", 1])], "line 2: a poll gives .* integer offsets"),
        ([send(["x", 1])], "line 2: send returned 'x'"),
        ([send(A), send([1, "a"])], 'line 4: line 2 has sent "a"'),
    ],
)
def test_a_wrong_form_is_refused_with_its_line(operations, message):
    with pytest.raises(knhk.BadInput, match=message):
        judged(operations)


def broker(random, *, skips):
    """Consumers of a log with gaps and time-outs.  With `skips`, the last poll leaves out its second entry."""
    log, cursors, operations = [], {}, []
    for value in range(60):
        process = random.randrange(1, 4)
        if random.random() < 0.5:
            outcome, entry = random.choice(["ok", "ok", "info", "fail"]), [2 * value, value]
            if outcome == "ok" or (outcome == "info" and random.random() < 0.5):
                log.append(entry)
            operations.append(send(entry, 10 + value, outcome))
        elif random.random() < 0.2:
            cursors[process] = random.randint(0, len(log))
            operations += [op(process, "assign", []), op(process, "assign", [7])]
        else:
            entries = log[cursors.get(process, 0) :][: random.randrange(4)]
            cursors[process] = cursors.get(process, 0) + len(entries)
            operations.append(poll(*entries, process=process))
    return [*operations, poll(*log, process=4), poll(log[0], *log[2 if skips else 1 :], process=5)]


def test_random_brokers():
    for seed in range(50):
        assert judged(broker(Random(seed), skips=False)) == "valid", seed
        assert judged(broker(Random(seed), skips=True)) == "skipped-entry", seed


@pytest.mark.parametrize(
    ("second_read", "final", "expected"),
    [([A, B], True, "valid"), ([A], True, "lost-entry"), ([B], True, "skipped-entry"), ([A], False, "unknown")],
)
def test_each_final_read_of_an_export_has_the_whole_log(second_read, final, expected):
    reads = [op(1, "read", None, [A, B]), op(2, "read", None, second_read)]
    marked = [[{**event, "final?": final} for event in read] for read in reads]
    assert judged([op(0, "send", "a", 0), op(0, "send", "b", 1), *marked]) == expected
