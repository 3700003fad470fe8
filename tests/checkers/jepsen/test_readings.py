"""Histories of other tools get the verdict of their meaning, and a note where the meaning is in doubt."""

import gzip
import json

import pytest

import knhk
from checkers.jepsen import edn
from checkers.jepsen.export import _in_jepsens_form


def history(*steps):
    """Each step is (f, the invocation's value, the completion's value), and perhaps more fields for the latter."""
    return [
        event
        for process, (f, value, answer, *more) in enumerate(steps)
        for event in (
            {"process": process, "type": "invoke", "f": f, "value": value},
            {"process": process, "type": "ok", "f": f, "value": answer, **dict(*more)},
        )
    ]


def did(f, value, *more):
    return f, value, value, *more


def read(value, *more):
    return "read", None, value, *more


def as_edn(events):
    return "".join(edn.dumps({edn.Keyword(k): v for k, v in event.items()}) + "\n" for event in events)


def as_lines(events):
    return "".join(json.dumps(event) + "\n" for event in events)


def as_log(events):
    return "".join(
        f"INFO jepsen.util - c{e['process']}\t:{e['type']}\t:{e['f']}\t{edn.dumps(e['value'])}\n" for e in events
    )


FINAL, INFO, FAIL = {"final?": True}, {"type": "info"}, {"type": "fail"}
MOVE = did("transfer", {"from": 0, "to": 1, "amount": 5})
STALE = history(did("write", 1), did("write", 2), read(1), did("write", 3))


@pytest.mark.parametrize("form", [None, as_edn, as_lines, json.dumps, as_log])
@pytest.mark.parametrize(
    ("model", "steps", "validity", "note"),
    [
        ("set", [did("add", 1), did("add", True), read([1])], "invalid", ""),
        ("set", [did("add", [1, 2]), did("add", [3, 4]), read([[1, 2], [3, 4]])], "valid", ""),
        ("set", [did("add", 1), read(None)], "unknown", "gave nil"),
        ("register", [did("write", [1]), read([True])], "invalid", ""),
        ("register", [("write", None, 7), read(7)], "valid", ""),
        ("register", [("write", 1, "OK"), read(1)], "valid", "another type"),
        ("register", [("write", 1, 2), read(1)], "invalid", ""),
        ("register", [read(0), did("write", 1)], "invalid", "--initial 0"),
        ("register", [did("write", 1), read(None)], "invalid", "--nil-read any"),
        ("register", [did("write", [1, 5]), did("write", [2, 6]), read([1, 5])], "invalid", "--independent"),
        ("cas-register", [did("read", [5, None], FAIL), did("write", [5, 1]), did("cas", [5, [1, 2]])], "valid", ""),
        ("mutex", [did("acquire", ["a", None]), did("release", ["b", None])], "invalid", ""),
        ("mutex", [did("acquire", ["a", 1]), did("release", ["b", 1])], "unknown", "--independent"),
        ("kv", [did("put", [1, "a"]), did("put", [2, "b"]), ("get", [1, None], [1, "a"])], "valid", ""),
        ("counter", [did("add", 0.1), did("add", 0.2), read(0.3)], "valid", ""),
        ("pn-counter", [did("add", 4), read(0), did("add", -3, INFO), read(1, FINAL)], "valid", ""),
        ("pn-counter", [did("add", 4), did("add", -3, INFO), read(2, FINAL)], "invalid", ""),
        ("g-counter", [did("add", 4), read(4, {**FINAL, **FAIL})], "unknown", "final"),
        ("broadcast", [did("broadcast", 1), read([1, 1])], "valid", "more than once"),
        ("set-full", [did("broadcast", 1), did("broadcast", 2), read([1])], "invalid", ""),
        ("bank", [read({0: 10}), MOVE, read({0: 5, 1: 5})], "valid", ""),
        ("bank", [read({0: 10}), MOVE, read({0: 5, 9: 5})], "invalid", ""),
        ("bank", [read({}), MOVE, read({})], "unknown", "no read shows an account"),
    ],
)
def test_verdict_and_note(model, steps, validity, note, form, tmp_path):
    source = history(*steps)
    if form is not None:
        (tmp_path / "h").write_text(form(source))
        source = tmp_path / "h"
    found = knhk.check(source, model)
    assert found.validity == validity and note in "".join(found.notes)


@pytest.mark.parametrize("form", [as_edn, as_lines, json.dumps, as_log])
@pytest.mark.parametrize(
    ("damage", "note"),
    [
        (lambda data: data[:-4], "cut off"),
        (lambda data: b"\x1b[32m" + data + b"\x1b[0m", "colour"),
        (lambda data: data + b"\n\xe9\xff\n", "not UTF-8"),
        (lambda data: gzip.compress(data + b"\n")[:-4], "cut off"),
    ],
)
def test_a_damaged_file_gets_its_verdict_and_a_note(form, damage, note, tmp_path):
    (tmp_path / "h").write_bytes(damage(form(STALE).encode()))
    found = knhk.check(tmp_path / "h", "register")
    assert found.validity == "invalid" and note in "".join(found.notes)


def test_times_that_contradict_the_lines():
    times = (20, 30, 10, 40)
    events = [{**event, "time": time} for event, time in zip(history(read(1), did("write", 1)), times, strict=True)]
    assert "with --by-time, the history is valid" in knhk.check(events, "register").notes[0]
    assert knhk.check(events, "register", by_time=True).validity == "valid"


def test_an_own_model_gets_real_booleans():
    model = knhk.Model((), lambda state, call: state if call.result is True else knhk.Model.ILLEGAL)
    assert knhk.check(history(("ask", 1, True)), model).validity == "valid"


def test_export_has_keywords_in_transactions_and_transfers():
    assert edn.dumps(_in_jepsens_form("txn", [["r", "x", None], ["append", 1, 2]])) == '[[:r "x" nil] [:append 1 2]]'
    assert edn.dumps(_in_jepsens_form(*MOVE[:2])) == "{:from 0, :to 1, :amount 5}"
