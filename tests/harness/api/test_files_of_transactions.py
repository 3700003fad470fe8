"""Histories as people have them: with loaded rows, in the order of the clients, with set-up, or without invocations."""

import json

import pytest

import knhk
from checkers.jepsen import set_up
from checkers.linear.models import MODELS
from checkers.transactions import scan
from harness.cli.parser import main
from knhk_dev.bench.transaction_histories import simulate


def txn(process, *steps, times=(None, None), end="ok", f="txn"):
    asked = [[action, key, None if action == "r" else value] for action, key, value in steps]
    return [
        {"process": process, "type": "invoke", "f": f, "value": asked, "time": times[0]},
        {"process": process, "type": end, "f": f, "value": list(steps), "time": times[1]},
    ]


def step(process, f, value=None):
    return [{"process": process, "type": kind, "f": f, "value": value} for kind in ("invoke", "ok")]


def names(found):
    return [anomaly.name for anomaly in found.anomalies]


@pytest.mark.parametrize(
    ("model", "write", "first", "later", "option"),
    [
        ("rw-register", "w", (0, 0), 1, "0"),
        ("rw-register", "w", (0, 5), 1, """'{"x" 0, "y" 5}'"""),
        ("rw-register", "w", (0, None), 1, """'{"x" 0}'"""),
        ("list-append", "append", ([0], [0]), [0, 1], "'[0]'"),
    ],
)
def test_the_note_names_an_initial_state_that_works(model, write, first, later, option, tmp_path, capsys):
    events = txn(0, ["r", "x", first[0]], ["r", "y", first[1]], [write, "x", 1]) + txn(1, ["r", "x", later])
    (tmp_path / "h").write_text("\n".join(map(json.dumps, events)))
    command = ["check", str(tmp_path / "h"), "--model", model]
    assert main(command) == 1
    assert f"with --initial {option}, the history is valid" in capsys.readouterr().out
    assert main([*command, "--initial", option.strip("'")]) == 0


def test_an_initial_state_excuses_nothing_else():
    stale = txn(0, ["w", "x", 1]) + txn(1, ["r", "x", 0]) + txn(2, ["r", "x", 1])
    assert "with --initial 0, no read is garbage, but the history has G-single-realtime" in (
        knhk.check(stale, "rw-register").notes
    )
    [anomaly] = knhk.check(stale, "rw-register", initial=0).anomalies
    assert "read key 'x' as 0" in anomaly.message
    assert names(knhk.check(txn(0, ["r", "x", None]), "rw-register", initial=0)) == ["garbage-read"]
    assert names(knhk.check(txn(0, ["r", "x", [1]]), "list-append", initial=[0])) == ["garbage-read"]
    with pytest.raises(knhk.BadInput, match="line 2: key 'x' has 0 from the start"):
        knhk.check(txn(0, ["w", "x", 0]), "rw-register", initial=0)


def test_plain_reads_and_writes_have_an_initial_state_too():
    events = step(0, "read", ["x", 0]) + step(0, "write", ["x", 1]) + step(1, "read", ["x", 1])
    assert "with --initial 0, the history is valid" in knhk.check(events, "rw-register").notes
    assert knhk.check(events, "rw-register", initial=0).validity == "valid"


def test_garbage_that_no_initial_state_explains_gets_no_hint():
    found = knhk.check(txn(0, ["r", "x", 7]) + txn(0, ["r", "x", 8]), "rw-register")
    assert found.validity == "invalid" and "--initial" not in str(found.notes)


@pytest.mark.parametrize("tick", [1, 7, 50])
@pytest.mark.parametrize(("level", "validity"), [("strict", "valid"), ("committed", "invalid")])
@pytest.mark.parametrize("model", ["list-append", "rw-register"])
def test_a_file_in_the_order_of_its_clients_is_judged_by_time_also_with_a_coarse_clock(model, level, validity, tick):
    events = [
        {"process": process, "type": kind, "value": steps, "time": place // tick}
        for place, (process, kind, steps) in enumerate(simulate(level, 300, workload=model))
    ]
    events.sort(key=lambda event: event["process"])
    assert knhk.check(events, model, by_time=True).validity == validity
    by_lines = knhk.check(events, model)
    assert by_lines.validity == "invalid"
    assert ("with --by-time, the history is valid" in str(by_lines.notes)) == (validity == "valid")


@pytest.mark.parametrize(("reader", "begins", "validity"), [(1, 20, "valid"), (0, 20, "invalid"), (1, 21, "invalid")])
def test_events_at_one_time_overlap_except_within_a_process(reader, begins, validity):
    write = txn(0, ["append", "x", 1], times=(10, 20))
    reads = txn(reader, ["r", "x", []], times=(begins, 30)) + txn(2, ["r", "x", [1]], times=(40, 50))
    assert knhk.check(write + reads, "list-append", by_time=True).validity == validity


def test_a_valid_verdict_that_time_contradicts_says_so():
    events = txn(1, ["r", "x", []], times=(30, 40)) + txn(0, ["append", "x", 1], times=(10, 20))
    assert "with --by-time, the history is invalid" in knhk.check(events, "list-append").notes[0]
    assert "try --by-time" in knhk.check(iter(events), "list-append").notes[0]  # it cannot be read again


@pytest.mark.parametrize(
    ("times", "message"), [((1, None), "has no `time`"), ((2, 1), "ends before it begins"), ((1, "b"), "`time` is")]
)
def test_by_time_needs_times(times, message):
    with pytest.raises(knhk.BadInput, match=f"line 2: .*{message}"):
        knhk.check(txn(0, ["append", "x", 1], times=times), "list-append", by_time=True)


APPEND_AND_READ = txn(0, ["append", "x", 1]) + txn(1, ["r", "x", [1]])


def test_answers_without_invocations_get_a_note():
    assert knhk.check(APPEND_AND_READ, "list-append").notes == []
    [note] = knhk.check(APPEND_AND_READ[1::2], "list-append").notes
    assert note == "the history has no invocations, so real time was not checked"
    [note] = knhk.check(APPEND_AND_READ[1:], "list-append").notes
    assert note.startswith("line 1: completes no invocation")


@pytest.mark.parametrize(("first", "process"), [("info", 0), ("info", 5), ("fail", 0), ("ok", 0)])
@pytest.mark.parametrize(("model", "write"), [("list-append", "append"), ("rw-register", "w")])
def test_a_second_answer_is_named_as_such(model, write, first, process):
    events = txn(0, [write, "x", 1], end=first) + txn(process, [write, "x", 1])[1:]
    with pytest.raises(knhk.BadInput, match="line 3: completes no invocation"):
        knhk.check(events, model)


@pytest.mark.parametrize(
    ("model", "load"),
    [
        ("list-append", APPEND_AND_READ),
        ("register", step(0, "write", 1) + step(1, "read", 1)),
        ("cas-register", step(0, "write", ["k", 1]) + step(1, "cas", ["k", [1, 2]])),
        ("set", step(0, "add", 1) + step(1, "read", [1])),
        ("total-queue", step(0, "enqueue", 1) + step(1, "drain", [1])),
    ],
)
def test_steps_of_set_up_are_ignored_with_a_note(model, load):
    found = knhk.check(step(0, "create-table", {"name": "t"}) + load[:2] + step(1, "connect") + load[2:], model)
    assert found.validity == "valid"
    assert 'line 2: the model has no "create-table", "connect"' in str(found.notes).replace("line 1", "line 2")
    with pytest.raises(knhk.BadInput, match="create-table"):
        knhk.check(step(0, "create-table"), model)


@pytest.mark.parametrize(("f", "place"), [("increment", 2), ("cas", 2), ("cas", 0)])
def test_an_action_that_may_belong_to_the_load_is_refused(f, place):
    events = step(0, "write", 1) + step(2, "read", 2)
    events[place:place] = step(1, f, [1, 2])
    with pytest.raises(knhk.BadInput, match=f'the model has no "{f}"'):
        knhk.check(events, "register")


def test_no_action_of_a_bundled_model_counts_as_set_up():
    assert {action for model in MODELS.values() for action in model().actions} <= set_up.ACTIONS


def test_a_transaction_may_have_any_name():
    events = txn(0, ["append", "x", 1], f="update", end="fail") + txn(1, ["r", "x", [1]], f="select")
    events[1]["value"] = None
    assert names(knhk.check(events, "list-append")) == ["G1a"]


def test_a_lost_tail_is_counted_and_only_its_examples_are_put_into_words(monkeypatch):
    shown = []
    monkeypatch.setattr(scan, "show", lambda value: shown.append(value) or "")
    events = [event for number in range(200) for event in txn(0, ["append", "x", number])]
    found = knhk.check(events + txn(1, ["r", "x", list(range(100))]), "list-append")
    assert found.figures["anomalies"]["lost-write"] == 100 and len(shown) < 20
