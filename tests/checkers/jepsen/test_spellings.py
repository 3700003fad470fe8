"""The same events give the same verdict, however the file spells them.  Each event has a name of its own."""

import json
import re
from datetime import UTC, datetime, timedelta, timezone
from random import Random

import pytest

import knhk
from checkers.history import HistoryError
from checkers.jepsen import edn
from checkers.jepsen.fields import time_of
from checkers.jepsen.formats import Reading
from checkers.jepsen.streams import stream
from checkers.transactions.models import models_named
from harness.report.intervals import history_page
from knhk_dev.bench.linearizable import with_timeouts
from knhk_dev.bench.transaction_histories import simulate


def transactions(random, workload):
    """The last transactions are final, so a stale read among them is a lost write."""
    level = random.choice(["strict", "stale", "committed"])
    history = simulate(level, 14, random.randrange(10**6), workload=workload, clients=3, keys=2, crashes=0.05)
    events = [{"process": process, "type": kind, "f": "txn", "value": steps} for process, kind, steps in history]
    write = "w" if workload == "rw-register" else "append"
    events += call(50, "txn", [[write, 99, 1]])
    shown = random.choice([None, 1 if write == "w" else [1]])
    return events + call(51, "txn", [["r", 99, None]], [["r", 99, shown]], final=True)


def queue(random, _):
    lines = with_timeouts("queue", 10, random.randrange(10**6), valid=random.random() < 0.5)
    return [dict(event) for _, event in edn.items("".join(lines))]


def counter(random, _):
    adds = call(0, "add", 1) + call(1, "add", 2)
    return adds + call(0, "read", None, 1) + call(1, "read", None, random.choice([2, 3]), final=True)


def call(process, f, value, answer=None, *, final=False):
    mark = {"final?": True} if final else {}
    return [
        {"process": process, "type": "invoke", "f": f, "value": value, **mark},
        {"process": process, "type": "ok", "f": f, "value": value if answer is None else answer, **mark},
    ]


def as_date(time, random):
    zone = timezone(timedelta(hours=random.choice([0, 2, -5])))
    return (datetime(2024, 12, 31, 23, 59, 58, tzinfo=UTC) + timedelta(seconds=time / 4)).astimezone(zone).isoformat()


def respelled(events, random):
    """The same events, with other forms of their fields."""
    spell_time = random.choice([int, str, lambda time: f"{time / 4}", lambda time: as_date(time, random)])
    spell_number = random.choice([int, float, str, lambda number: random.choice([number, str(number)])])
    final = random.choice(["final?", "final"])
    yes, no = random.choice([(True, False), ("true", "false"), (1, 0)])
    marked_types = random.choice([("invoke", "ok"), ("invoke",), ("ok",)])
    marks_all = random.random() < 0.5
    for index, event in enumerate(events):
        fields = {**event, "index": spell_number(index), "process": spell_number(event["process"])}
        fields["time"] = spell_time(event["time"])
        is_final = fields.pop("final?", False) and event["type"] in marked_types
        if is_final or marks_all:
            fields[final] = yes if is_final else no
        yield fields


def as_edn(event):
    keywords = {name: edn.Keyword(event[name]) for name in ("type", "f")}
    return edn.dumps({edn.Keyword(name): value for name, value in (event | keywords).items()})


def in_some_lines(texts, random):
    return "".join(text + random.choice(["\n", "\n", "\n", " "]) for text in texts)


LAYOUTS = {
    "JSON Lines": lambda events, _: "".join(f"{json.dumps(event)}\n" for event in events),
    "JSON in one line": lambda events, _: json.dumps(events, separators=(",", ":")),
    "JSON in one line with an end": lambda events, _: json.dumps(events) + "\r\n",
    "indented JSON": lambda events, _: json.dumps(events, indent=2),
    "JSON with some joined lines": lambda events, random: in_some_lines(map(json.dumps, events), random),
    "EDN": lambda events, _: "".join(f"{as_edn(event)}\n" for event in events),
    "EDN in one line": lambda events, _: f"[{' '.join(map(as_edn, events))}]",
    "EDN with some joined lines": lambda events, random: in_some_lines(map(as_edn, events), random),
}


def essence(found):
    """The verdict with the number of events that each anomaly cites.  Only their names may differ."""
    without_names = [
        re.sub(r"\b(line|event)s? \d+((, | and )(event |line )?\d+)*", "_", item.message) for item in found.anomalies
    ]
    return found.validity, [(item.name, len(set(item.events))) for item in found.anomalies], without_names


@pytest.mark.parametrize(
    ("model", "make", "options"),
    [
        ("list-append", transactions, {}),
        ("list-append", transactions, {"consistency_models": "causal"}),
        ("rw-register", transactions, {"consistency_models": "read-committed"}),
        ("queue", queue, {}),
        ("g-counter", counter, {}),
    ],
)
def test_no_spelling_changes_a_verdict(model, make, options, tmp_path):
    validities = set()
    for seed in range(12):
        random = Random(seed)
        events = [{**event, "time": time} for time, event in enumerate(make(random, model), 1)]
        by_time = seed % 2 == 1
        if by_time:  # as if the logs of the clients were joined
            events.sort(key=lambda event: event["process"])
        expected = essence(knhk.check(events, model, by_time=by_time, **options))
        validities.add(expected[0])
        for name, layout in LAYOUTS.items():
            (tmp_path / "history").write_text(layout(list(respelled(events, random)), random))
            found = knhk.check(tmp_path / "history", model, by_time=by_time, **options)
            assert essence(found) == expected, (seed, name)
    assert validities >= {"valid", "invalid"}


STALE = call(0, "write", 1) + call(0, "write", 2) + call(1, "read", None, 1)


@pytest.mark.parametrize("model", ["register", "rw-register"])
def test_events_in_one_line_are_named_by_their_count(model, tmp_path):
    (tmp_path / "history.json").write_text(json.dumps(STALE))
    found, in_lines = knhk.check(tmp_path / "history.json", model), knhk.check(STALE, model)
    assert found.anomalies[0].message == in_lines.anomalies[0].message.replace("line ", "event ")
    assert found.anomalies[0].events == in_lines.anomalies[0].events
    assert "named by their count" in found.notes[-1]
    page = history_page({"history.json": found})
    assert "event 6" in page and "line 6" not in page


def test_the_count_includes_the_events_of_earlier_blocks(tmp_path):
    lines = [f"{json.dumps(event)}\n" for value in range(3, 1503) for event in call(0, "write", value)]
    (tmp_path / "history.jsonl").write_text("".join([*lines, "\n", *map(json.dumps, STALE)]))
    assert knhk.check(tmp_path / "history.jsonl", "register").anomalies[0].events == [3002, 3004, 3006]


def test_a_refusal_names_the_event(tmp_path):
    (tmp_path / "history.json").write_text(json.dumps([*STALE, STALE[1]]))
    with pytest.raises(knhk.BadInput, match="event 7: process 0 has invoked nothing"):
        knhk.check(tmp_path / "history.json", "register")


@pytest.mark.parametrize("model", ["register", "rw-register"])
@pytest.mark.parametrize(("time", "problem"), [("5/17/2024", "a time is a number"), ("09:30:00", "the first one is a")])
def test_times_that_cannot_be_ordered_are_refused(model, time, problem):
    events = [{**event, "time": given} for event, given in zip(STALE, [10**20, 10**21, 1, 2, 3, time], strict=True)]
    with pytest.raises(knhk.BadInput, match=f"line 6: `time` is .*{problem}"):
        knhk.check(events, model, by_time=True)


@pytest.mark.parametrize(
    ("given", "ours"),
    [
        ("causal-cerone", "causal"),
        ("sequential", "strong-session-serializable"),
        ("session-serializable", "strong-session-serializable"),
        ("linearizable", "strict-serializable"),
        ("1SR", "serializable"),
        (":PL-2.99", "repeatable-read"),
        ("strong-session-PL-2", "strong-session-read-committed"),
    ],
)
def test_elles_names_of_models(given, ours):
    assert knhk.check(STALE, "rw-register", consistency_models=given) == knhk.check(
        STALE, "rw-register", consistency_models=ours
    )


def test_a_model_of_elle_that_we_lack_is_refused_with_its_neighbours():
    with pytest.raises(knhk.BadInput, match="broken if read-committed is, and holds if repeatable-read does"):
        knhk.check(STALE, "rw-register", consistency_models="cursor-stability")


OF_ELLE = """
    1SR PL-1 PL-2 PL-2+ PL-2.99 PL-2L PL-3 PL-3U PL-CS PL-FCV PL-MSR PL-SI PL-SS PRAM causal causal-cerone
    conflict-serializable consistent-view cursor-stability forward-consistent-view linearizable monotonic-atomic-view
    monotonic-reads monotonic-snapshot-read monotonic-view monotonic-writes parallel-snapshot-isolation prefix
    read-atomic read-committed read-uncommitted read-your-writes repeatable-read sequential serializable
    session-serializable snapshot-isolation strict-serializable strong-PL-1 strong-PL-2 strong-read-committed
    strong-read-uncommitted strong-serializable strong-session-PL-1 strong-session-PL-2 strong-session-read-committed
    strong-session-read-uncommitted strong-session-serializable strong-session-snapshot-isolation
    strong-snapshot-isolation update-atomic update-serializable view-serializable writes-follow-reads
"""


def test_each_model_of_elle_is_judged_or_is_refused_with_one_that_implies_it():
    refusals = []
    for name in OF_ELLE.split():
        try:
            models_named(name)
        except ValueError as error:
            refusals.append(str(error))
    assert len(refusals) == 21
    assert all("holds if" in refusal for refusal in refusals)


def test_sequential_allows_a_stale_read_but_needs_one_order_for_all():
    assert knhk.check(STALE, "rw-register", consistency_models="sequential").validity == "valid"
    assert knhk.check(STALE, "rw-register", consistency_models="linearizable").validity == "invalid"
    each_misses_the_other = call(0, "write", ["x", 1]) + call(0, "read", ["y", None])
    each_misses_the_other += call(1, "write", ["y", 1]) + call(1, "read", ["x", None])
    assert knhk.check(each_misses_the_other, "rw-register", consistency_models="causal").validity == "valid"
    assert knhk.check(each_misses_the_other, "rw-register", consistency_models="sequential").validity == "invalid"


def test_a_set_is_not_shown_as_a_list():
    with pytest.raises(knhk.BadInput, match=r"is #\{1 2\}, and not a list"):
        knhk.check(call(0, "txn", [["r", "x", None]], [["r", "x", {1, 2}]]), "list-append")


def test_dates_are_as_far_apart_as_in_pythons_calendar():
    first = datetime(1999, 1, 1, tzinfo=UTC)
    for days in range(0, 45_000, 13):
        assert time_of(first + timedelta(days)) - time_of(first) == days * 86_400 * 10**9


def test_a_byte_order_mark_is_ignored_and_utf_16_is_named():
    text = "{:process 0, :type :invoke, :f :read, :value nil}\n"
    assert list(stream([text.encode("utf-8-sig")], Reading())) == list(stream([text.encode()], Reading())) != []
    with pytest.raises(HistoryError, match="save the file as UTF-8"):
        list(stream([text.encode("utf-16")], Reading()))
