"""`seconds` and `memory_mb` end any check, wherever it is.  The histories here have no end."""

import _thread
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import chain, count

import pytest

import knhk
from checkers.jepsen.invariants import INVARIANTS
from checkers.verdict import STOPPED_EARLY, Anomaly
from harness.api import watcher


def call(f, value, **more):
    return [{"process": 0, "type": kind, "f": f, "value": value, **more} for kind in ("invoke", "ok")]


def endless(f, value):
    return chain.from_iterable(call(f, value(number)) for number in count())


def for_ever(*_):
    while True:
        pass


@pytest.mark.parametrize(
    ("model", "f", "value"),
    [
        ("register", "write", int),
        ("set", "add", int),
        ("list-append", "txn", lambda number: [["append", 0, number]]),
        ("rw-register", "txn", lambda number: [["w", 0, number]]),
    ],
)
def test_reading_ends_at_the_limit_of_time(model, f, value):
    threads = threading.active_count()
    found = knhk.check(endless(f, value), model, seconds=0.05)
    assert (found.validity, found.notes) == (
        "unknown",
        ["the check stopped at its limit of 0.05 s; --seconds raises it"],
    )
    assert threading.active_count() <= threads


def test_reading_ends_at_the_limit_of_memory():
    found = knhk.check(endless("write", lambda number: str(number) * 5000), "register", memory_mb=20)
    assert found.validity == "unknown" and "limit of 20 MB; --memory-mb" in found.notes[0]


def test_an_own_model_that_never_returns_is_stopped_also_in_another_thread():
    with ThreadPoolExecutor() as pool:
        found = pool.submit(knhk.check, call("write", 1), knhk.Model(0, for_ever), seconds=0.05).result()
    assert found.validity == "unknown"


def test_checks_share_one_thread_which_ends_after_them(monkeypatch):
    shared, starts, start = watcher._Watcher(), [], _thread.start_new_thread
    monkeypatch.setattr("harness.api.limits.WATCHER", shared)
    monkeypatch.setattr(_thread, "start_new_thread", lambda *work: starts.append(start(*work)))

    def step(state, _):
        knhk.check(call("write", 1), "register")
        return state

    assert knhk.check(call("write", 1) * 5, knhk.Model(0, step)).validity == "valid" and len(starts) == 1
    while shared._has_thread:
        time.sleep(0.005)
    assert knhk.check(call("write", 1), knhk.Model(0, for_ever), seconds=0.01).validity == "unknown"


def test_only_the_check_that_has_passed_its_limit_is_stopped():
    with ThreadPoolExecutor() as pool:
        hasty = pool.submit(knhk.check, call("write", 1), knhk.Model(0, for_ever), seconds=0.02)
        patient = knhk.Model(0, lambda state, _: hasty.result() and state)
        assert knhk.check(call("write", 1), patient).validity == "valid"
    assert hasty.result().validity == "unknown"


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_forked_child_gets_its_own_watcher():
    knhk.check(call("write", 1), "register")
    if not (child := os.fork()):
        try:
            numbers = iter(range(10**6))  # unlike a generator, this survives an interruption
            events = chain.from_iterable(call("write", number) for number in numbers)
            verdict = knhk.check(events, "register", seconds=0.01)
            os._exit(verdict.validity != "unknown" or next(numbers, None) is None)
        finally:
            os._exit(2)
    assert os.waitpid(child, 0)[1] == 0


def test_an_anomaly_among_transactions_outlasts_the_limit():
    contradiction = call("txn", [["append", "x", 1], ["r", "x", []]])
    events = chain(contradiction, endless("txn", lambda number: [["append", 0, number]]))
    found = knhk.check(events, "list-append", seconds=0.3)
    assert [anomaly.name for anomaly in found.anomalies] == ["unseen-own-write"] and STOPPED_EARLY in found.notes


def test_an_invalid_key_outlasts_the_limit():
    model = knhk.Model(0, lambda state, call: for_ever() if call.key == "hard" else knhk.Model.ILLEGAL)
    found = knhk.check(call("write", 1, key="wrong") + call("write", 1, key="hard"), model, seconds=0.1)
    assert found.validity == "invalid" and STOPPED_EARLY in found.notes


def test_a_broken_invariant_outlasts_the_limit(monkeypatch):
    def invariant(calls):
        yield Anomaly("lost", "1 is lost", [])
        for_ever()

    monkeypatch.setitem(INVARIANTS, "set", invariant)
    found = knhk.check(call("add", 1), "set", seconds=0.1)
    assert found.validity == "invalid" and STOPPED_EARLY in found.notes
