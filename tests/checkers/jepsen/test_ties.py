"""With `by_time`, a process keeps its order, equal times of two processes overlap, and the lines' order is nothing."""

from dataclasses import replace
from random import Random

import pytest

import knhk
from checkers.calls import Call
from checkers.linear.models import MODELS
from checkers.linear.repair import Repair
from checkers.linear.search import Search
from checkers.ties import precedes
from tests.checkers.jepsen.coarse_histories import KINDS, history, in_another_order, is_linearizable

OPTIONS = {"bank": {"total": 0, "negative_balances": True}}
WITH_FINAL_READS = ("g-counter", "pn-counter", "bank", "log")


def validity(events, model, **options):
    return knhk.check(events, model, by_time=True, explain=False, **OPTIONS.get(model, {}), **options).validity


def drawn(model, seed, flaw):
    events = history(KINDS[model], Random(seed), flaw=flaw, operations=9 if model == "kafka" else 7)
    if model in WITH_FINAL_READS:
        return [{**event, "final?": event["f"] == "read"} for event in events]
    if model == "kafka":  # each poll begins anew, so it has a process of its own
        polls = {}
        for number, event in enumerate(events):
            if event["f"] == "poll":
                event["process"] = (
                    polls.setdefault(event["process"], 100 + number)
                    if event["type"] == "invoke"
                    else polls.pop(event["process"])
                )
    return events


@pytest.mark.parametrize("model", KINDS)
def test_any_order_of_the_lines_gives_one_verdict_and_a_correct_system_is_never_invalid(model):
    verdicts = set()
    for seed in range(40):
        flaw = 0.7 if seed % 2 else 0
        events, random = drawn(model, seed, flaw), Random(seed)
        orders = [events, sorted(events, key=lambda event: -event["process"]), in_another_order(events, random)]
        [verdict] = {validity(lines, model) for lines in orders}
        assert flaw or verdict != "invalid", seed
        verdicts.add(verdict)
    assert len(verdicts) > 1


@pytest.mark.parametrize("model", [*MODELS, "own model", "rw-register", "list-append"])
def test_the_verdict_is_that_of_a_search_of_all_orders(model):
    kind = {"own model": "cas-register"}.get(model, model)
    oracle = ORACLES.get(kind) or MODELS[kind]()
    checked = replace(oracle, is_register=False, actions=None) if model == "own model" else model
    verdicts = set()
    for seed in range(60):
        events = drawn(kind, seed, 0.4)
        verdict = knhk.check(events, checked, by_time=True).validity
        if verdict != "unknown":
            assert (verdict == "valid") == is_linearizable(events, oracle), seed
        verdicts.add(verdict)
    assert verdicts >= {"valid", "invalid"}


def append_step(state, call):
    for f, key, value in call.result if call.ok else call.value:
        if f == "append":
            state = (*state, (key, value))
        elif call.ok and value != tuple(element for name, element in state if name == key):
            return knhk.Model.ILLEGAL
    return state


ORACLES = {"rw-register": MODELS["multi-register"](), "list-append": knhk.Model((), append_step)}


def test_the_repairing_order_of_the_search_keeps_ties_too(monkeypatch):
    def only_repair(search):
        return Repair(search._timeline).run()

    monkeypatch.setattr(Search, "run", only_repair)
    for seed in range(60):
        events = drawn("kv", seed, 0.4)
        if validity(events, "kv") == "valid":
            assert is_linearizable(events, MODELS["kv"]()), seed


def call(process, start, end, f, value=None, answer=None, **marks):
    event = {"process": process, "f": f, **marks}
    return [
        {**event, "type": "invoke", "value": value, "time": start},
        {**event, "type": "ok", "value": value if answer is None else answer, "time": end},
    ]


FINAL = {"final?": True}
TRANSFER = {"from": 0, "to": 1, "amount": 3}
STALE = {
    "register": [("write", 1), ("write", 2), ("read", None, 1)],
    "queue": [("dequeue",), ("enqueue", 1), ("dequeue",)],
    "mutex": [("acquire",), ("acquire",), ("release",)],
    "set-full": [("add", 1), ("add", 2), ("read", None, [1])],
    "set": [("add", 1), ("add", 2), ("read", None, [1])],
    "counter": [("add", 1), ("add", 2), ("read", None, 1)],
    "pn-counter": [("add", 1), ("add", 2), ("read", None, 1)],
    "bank": [("transfer", TRANSFER), ("transfer", TRANSFER), ("read", None, {0: -3, 1: 3})],
    "total-queue": [("enqueue", 1), ("enqueue", 2), ("drain", None, [1])],
    "log": [("send", 1, 0), ("send", 2, 1), ("read", None, [[0, 1]])],
    "lease": [("acquire", None, 1), ("acquire", None, 3), ("acquire", None, 2)],
    "rw-register": [("write", 1), ("write", 2), ("read", None, 1)],
}


@pytest.mark.parametrize("model", STALE)
@pytest.mark.parametrize("times", [(3, 5, 6), (5, 5, 5)], ids=["one tie", "no lengths"])
def test_a_stale_answer_at_the_time_of_a_write_is_wrong_only_in_its_own_process(model, times):
    first, second, last = STALE[model]
    start, tie, end = times
    before = call(0, 1, 2, *first) + call(0, start, tie, *second)
    assert validity(before + call(0, tie, end, *last, **FINAL), model) == "invalid"
    assert validity(before + call(1, tie, end, *last, **FINAL), model) != "invalid"


@pytest.mark.parametrize("model", ["register", "counter"])
def test_two_processes_with_a_tie_at_one_time_keep_their_own_orders_and_overlap_each_other(model):
    update = "write" if model == "register" else "add"

    def reads(first, second):
        one = call(0, 1, 5, update, 1) + call(0, 5, 6, "read", None, first)
        return one + call(1, 1, 5, update, 2) + call(1, 5, 6, "read", None, second)

    assert validity(reads(1, 2), model) == "valid"
    assert validity(reads(2, 1), model) == "invalid"


@pytest.mark.parametrize("model", ["rw-register", "list-append"])
@pytest.mark.parametrize("consistency", ["read-committed", "causal"])
def test_a_final_read_at_the_time_of_its_own_write_must_show_it(model, consistency):
    write = call(0, 1, 5, "txn", [["w" if model == "rw-register" else "append", "x", 1]])
    for reader, names in [(0, {"lost-write", "read-your-writes"}), (1, set())]:
        events = write + call(reader, 5, 6, "txn", [["r", "x", None]], **FINAL)
        found = {
            item.name for item in knhk.check(events, model, by_time=True, consistency_models=consistency).anomalies
        }
        assert found <= names and bool(found) == bool(names)


@pytest.mark.parametrize("model", ["set", "set-full"])
@pytest.mark.parametrize("complete", [1, 2])
def test_of_two_last_reads_at_one_time_either_may_be_the_last(model, complete):
    def with_last(elements):
        return (
            call(0, 1, 2, "add", 1)
            + call(3 - complete, 4, 5, "read", None, [])
            + call(complete, 4, 5, "read", None, elements)
        )

    assert validity(with_last([1]), model) == "valid"
    assert validity(with_last([]), model) == "invalid"


def test_final_reads_without_marks_are_found_by_time():
    logs = call(0, 1, 2, "add", 1) + call(0, 8, 9, "read", None, [1]) + call(1, 3, 4, "add", 2)
    logs += call(1, 10, 11, "read", None, [1, 2])
    assert "with --by-time, the history is invalid" in knhk.check(logs, "g-set").notes[-1]
    assert validity(logs, "g-set") == "invalid"
    fault = [{"process": "nemesis", "type": "info", "f": f, "time": time} for f, time in [("start", 0), ("stop", 9)]]
    assert validity(fault + logs, "g-set") == "valid"


def test_a_tie_is_told_as_an_order():
    events = call(0, 1, 2, "write", 1) + call(0, 3, 5, "write", 2) + call(0, 5, 6, "read", None, 1)
    [anomaly] = knhk.check(events, "register", by_time=True).anomalies
    assert anomaly.message.endswith("then write 2 (line 4); then read gave 1 (line 6)")


def test_a_file_without_times_keeps_the_order_of_its_lines_with_a_note():
    events = call(0, None, None, "write", 1) + call(1, None, None, "read")
    found = knhk.check(events, "register", by_time=True)
    assert found.validity == "invalid" and "line 1: the event has no `time`" in found.notes[-1]


@pytest.mark.parametrize(("process", "is_ordered"), [("a", True), ("b", False)])
def test_only_calls_of_one_process_are_ordered_at_equal_times(process, is_ordered):
    first = Call("write", 1, None, 0, 5, process="a", turn=1)
    second = Call("read", None, None, 5, 9, process=process, turn=2)
    assert precedes(first, second) == is_ordered
