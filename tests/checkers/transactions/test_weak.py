"""Each violation of read atomic and causal consistency is planted, found and told, beside what the models allow."""

import re
from random import Random

import pytest

from checkers.transactions import causal_past, weak
from checkers.transactions.causes import Miss
from checkers.transactions.isolation import isolated
from checkers.transactions.models import WEAK_ANOMALIES, WEAK_MODELS, WORKLOADS
from harness.cli.parser import main
from harness.support.places import ROOT
from knhk_dev.bench.causal_histories import replicate, with_stale_read
from tests.checkers.transactions.test_isolation import step
from tests.checkers.transactions.weak_orders import compare


def history(text):
    """Transactions run in turn.  Each begins with its process; "A?" gets no answer.  The steps are those of `step`."""
    events = []
    for process, *words in map(str.split, text.split(";")):
        steps = [step(word) for word in words]
        asked = [[f, key, None if f == "r" else value] for f, key, value in steps]
        answer = ("info", asked) if process.endswith("?") else ("ok", steps)
        events += [(process[0], "invoke", asked), (process[0], *answer)]
    return [(line, *event) for line, event in enumerate(events, 1)]


def judged(text, model, **options):
    return isolated(history(text), "list-append" if "+" in text else "rw-register", model, **options)


def names(found):
    return [anomaly.name for anomaly in found.anomalies]


PLANTED = [
    ("fractured-read", "A x=1 y=1; B x?1 y?", "read-atomic"),
    ("fractured-read", "A x=1 y=1; B x=2 y=2; C x?1 y?2", "read-atomic"),
    ("fractured-read", "A? x+1 y+1; B x:1 y:", "read-atomic"),
    ("read-your-writes", "A x=1; B x?1; B x=2; B x?1", "read-atomic"),
    ("read-your-writes", "A x=1; B x=2; C x?2; C x?1 x=3; C x?1", "read-atomic"),
    ("read-your-writes", "A x+1; A x+2; B x+3; A x:3", "read-atomic"),
    ("monotonic-reads", "A x=1; A x=2; B x?2; B x?1", "causal"),
    ("monotonic-reads", "A x=1; B x=2; C x?1; C x?2; C x?1", "causal"),
    ("monotonic-reads", "A? x+1; B x+2; C x:12; C x:2", "causal"),
    ("monotonic-writes", "A x=1; A y=1; B y?1; B x?", "causal"),
    ("monotonic-writes", "A x+1; A x+2; B x:2", "causal"),
    ("writes-follow-reads", "A x=1; B x?1; B? y=1; C y?1; C x?", "causal"),
    ("writes-follow-reads", "A x+1; B x:1 y+1; C y:1 x:", "causal"),
]


@pytest.mark.parametrize(("name", "text", "weakest"), PLANTED)
def test_a_violation_has_its_name_and_breaks_each_model_that_implies_the_weakest(name, text, weakest):
    found = judged(text, "causal")
    assert names(found)[0] == name
    assert found.notes[0].startswith("rules out ") and weakest in found.notes[0]
    assert judged(text, "read-atomic").validity == ("invalid" if weakest == "read-atomic" else "valid")
    for model in ("strong-session-snapshot-isolation", "strict-serializable", "serializable,causal"):
        assert judged(text, model).validity == "invalid"
    assert judged(text, "strong-session-read-committed").validity == "valid" or "+" in text


def test_each_violation_is_planted():
    assert {name for name, _, _ in PLANTED} == set(WEAK_ANOMALIES)


@pytest.mark.parametrize(
    "text",
    [
        "A x=1; B y=1; C x?1 y?; D x? y?1",  # a long fork
        "A x? x=1; B x? x=2; C x?2; C x?1",  # a lost update, and the earlier write wins
        "A x+1; B x+2; A x:1; B x:2; A x:12; B x:12",  # replicas merge their lists
        "A? x=1; A x?; B x?1",  # a write without an answer takes effect late
        "A x=1; A x=2; B x?1",  # a stale read
    ],
)
@pytest.mark.parametrize("model", WEAK_MODELS)
def test_what_the_weak_models_allow(text, model):
    assert judged(text, model).validity == "valid"


def test_all_readers_must_agree_on_the_order_of_concurrent_writes():
    assert names(judged("A x=1; B x=2; C x?1; C x?2; D x?2; D x?1", "causal"))[0] == "monotonic-reads"
    assert names(judged("A x+1; B x+2; C x:12; D x:21", "causal")) == ["G0"]


def test_the_plain_strong_models_ignore_the_order_of_a_session():
    assert judged("A x=1; A y=1; B y?1; B x?", "serializable").validity == "valid"
    assert "serializable" not in judged("A x=1; A y=1; B y?1; B x?", "causal").figures["rules_out"]
    assert "serializable" in judged("A x=1; B x?1 y=1; C y?1 x?", "causal").figures["rules_out"]


def test_reads_without_any_write_test_nothing():
    assert judged("A x?; B y=1", "causal").validity == "unknown"


@pytest.mark.parametrize(
    ("text", "finals", "lost"),
    [
        ("A x=1; B x=2; C x?1; D x?1", {6, 8}, False),  # concurrent writes: real time does not choose the winner
        ("A x=1; B x=2; C x?1; D x?2", {6, 8}, True),
        ("A x=1; A x=2; C x?1", {6}, True),
        ("A x=1; A? x=2; C x?1", {6}, False),
        ("A x=1; C x?", {4}, True),
        ("A x+1; B x+2; C x:2", {6}, True),
    ],
)
@pytest.mark.parametrize("model", WEAK_MODELS)
def test_a_final_read_must_know_each_acknowledged_write(text, finals, lost, model):
    assert judged(text, model).validity == "valid"
    found = judged(text, model, final=finals)
    assert set(names(found)) == ({"lost-write"} if lost else set())
    assert model not in found.figures["rules_out"]


def test_the_story_takes_the_shortest_chain():
    found = judged("A x=1; A x=2; B x?2 y=1; C y?1 z=1; D z?1; D x?2; D u=1; D x?1", "causal")
    cycle = found.anomalies[0].data["cycle"]
    assert [txn["line"] for txn in cycle["transactions"]] == [2, 4, 12, 16]
    assert [edge["kind"] for edge in cycle["edges"]] == ["process", "wr", "process", "missed"]


def test_a_long_chain_is_told_by_its_ends():
    events = [(0, 0, "ok", [["w", 0, 1]])]
    events += [(n, n, "ok", [["r", n - 1, 1], ["w", n, 1]]) for n in range(1, 3000)]
    events += [(3000, 3000, "ok", [["r", 2999, 1], ["r", 0, None]])]
    [anomaly] = isolated(events, "rw-register", "causal").anomalies
    assert (anomaly.name, len(anomaly.data["cycle"]["edges"]), len(anomaly.events)) == ("writes-follow-reads", 10, 3001)


@pytest.mark.parametrize("one_reader", [True, False])
def test_many_concurrent_writers_of_one_key_give_few_misses(one_reader, monkeypatch):
    """Each read knows all writes that were read before it: through its process, or through a second key."""
    misses = []
    monkeypatch.setattr(causal_past, "Miss", lambda *fields: misses.append(fields) or Miss(*fields))
    values = Random(0).sample(range(1, 501), 500)
    events = [(value, "ok", [["w", "x", value]]) for value in sorted(values)]
    for turn, value in enumerate(values, 1):
        if one_reader:
            events.append((0, "ok", [["r", "x", value]]))
        else:
            events.append((-turn, "ok", [["r", "turn", turn - 1 or None], ["r", "x", value], ["w", "turn", turn]]))
    found = isolated([(line, *event) for line, event in enumerate(events, 1)], "rw-register", "causal")
    assert found.validity == "valid" and 100 < len(misses) < 20 * len(values)


@pytest.mark.parametrize("workload", WORKLOADS)
@pytest.mark.parametrize(("seeds", "strip"), [(range(200), causal_past.STRIP_MIN), (range(200, 400), 2)])
def test_a_search_of_all_commit_orders_agrees(workload, seeds, strip, monkeypatch):
    monkeypatch.setattr(causal_past, "STRIP_MIN", strip)
    tally, _ = compare(workload, seeds)
    assert set(tally) == {f"{model} {verdict}" for model in WEAK_MODELS for verdict in ("holds", "is broken")}
    assert tally["causal is broken"] > tally["read-atomic is broken"] + 5


@pytest.mark.parametrize("workload", WORKLOADS)
def test_replicas_with_time_outs_are_causal_only_if_updates_wait_for_their_causes(workload, monkeypatch):
    monkeypatch.setattr(causal_past, "STRIP_MIN", 64)

    def verdict(model, **options):
        events = replicate(1000, workload=workload, crashes=0.1, **options)
        return isolated(((line, *event) for line, event in enumerate(events, 1)), workload, model).validity

    assert [verdict("causal"), verdict("snapshot-isolation")] == ["valid", "invalid"]
    assert [verdict("read-atomic", waits=False), verdict("causal", waits=False)] == ["valid", "invalid"]


@pytest.mark.parametrize("near", [0, 1])
def test_a_cycle_in_a_wide_span_is_found_also_if_it_needs_misses_that_lead_forward(near, monkeypatch):
    histories = [history(text) for _, text, _ in PLANTED if "+" not in text]
    histories.append(history("A x=1; E u=1; E u=2; B x=2; C x?1; C x?2; D x?2; D x?1"))
    histories.append(history("A x=1; E u=1; E u=2; B x=2; C x?1; C x?2; D x?1"))
    histories.append(history("A x=1; E u=1; E u=2; B x=2; D x?2; D x?1"))
    expected = [isolated(events, "rw-register", "causal").validity for events in histories]
    assert expected[-3:] == ["invalid", "valid", "valid"]
    monkeypatch.setattr(weak, "NEAR", near)
    assert [isolated(events, "rw-register", "causal").validity for events in histories] == expected


@pytest.mark.parametrize("workload", WORKLOADS)
def test_one_very_stale_read_adds_few_passes_over_the_history(workload, monkeypatch):
    monkeypatch.setattr(causal_past, "STRIP_MIN", 2)
    monkeypatch.setattr(weak, "NEAR", 100)
    pasts, visited = causal_past._Strip._pasts, []
    monkeypatch.setattr(
        causal_past._Strip, "_pasts", lambda strip, last: visited.append(last - strip._start) or pasts(strip, last)
    )

    def work(events):
        visited.clear()
        found = isolated(((line, *event) for line, event in enumerate(events, 1)), workload, "causal")
        return found.validity, sum(visited)

    events = list(replicate(1500, workload=workload))
    (valid, usual), (invalid, more) = work(events), work(with_stale_read(events))
    assert (valid, invalid) == ("valid", "invalid") and more < 2 * usual + 4 * 1500


def test_the_manual_shows_what_the_command_prints_and_the_page_draws_it(tmp_path, capsys):
    page = (ROOT / "docs/guides/causal.md").read_text()
    (tmp_path / "h").write_text(re.search(r"```clojure\n(.*?)```", page, re.S)[1])
    options = ["--model", "rw-register", "--consistency-models", "causal", "--html", str(tmp_path / "page.html")]
    assert main(["check", str(tmp_path / "h"), *options]) == 1
    printed = capsys.readouterr().out
    assert all(line in printed for line in re.search(r"```text\n(.*?)```", page, re.S)[1].splitlines())
    assert "missed: " in (tmp_path / "page.html").read_text()
