"""Registers under snapshot isolation and serializability: the inferred orders of versions, and large histories."""

import json
from itertools import count
from random import Random

import pytest

from checkers.transactions import graph, windows
from checkers.transactions.isolation import isolated
from checkers.transactions.rw_register import RwRegister
from checkers.transactions.strong_models import ASSUMPTIONS, INCOMPLETE
from harness.cli.parser import main
from harness.support.places import ROOT
from knhk_dev.bench.transaction_histories import simulate
from tests.checkers.transactions import commit_orders
from tests.checkers.transactions.random_registers import compare, random_history, truths
from tests.checkers.transactions.test_isolation import history, judged

STRONG = [assumption.model for assumption in ASSUMPTIONS]
TORN_PAIR = "x=1 y=1 | x=2 y=2; x?1 y?2"
FLAPPING = "x=1 | x=2; x?1; x?2; x?1"
LONG_FORK = "x=1 y=1; x=2 | y=2 | x?2 y?1 | x?1 y?2"


@pytest.mark.parametrize(
    ("text", "weakest", "allows"),
    [
        (TORN_PAIR, "snapshot-isolation", "strong-read-committed"),
        (LONG_FORK, "snapshot-isolation", "strong-read-committed"),
        (FLAPPING, "strong-snapshot-isolation", "strong-session-serializable"),
        ("x=1 | x=2; P x?1; P x?2; P x?1", "strong-session-snapshot-isolation", "serializable"),
        ("x=1 y=1; P y?1; P x=2; P x?1", "strong-session-snapshot-isolation", "serializable"),
        ("info x=1 y=1 | info x=2 y=2; x?1 y?2", "snapshot-isolation", "strong-read-committed"),
        ("x=1 y=1; x?1 y=2 | y?1 x=2", "serializable", "strong-snapshot-isolation"),
    ],
)
def test_an_inferred_order_counts_only_under_the_models_that_imply_it(text, weakest, allows):
    assert judged(text, weakest).validity == "invalid"
    assert judged(text, allows).validity == "valid"
    ruled_out = judged(text).figures["rules_out"]
    assert weakest in ruled_out and allows not in ruled_out


def test_two_models_do_not_add_up_to_a_stronger_one():
    text = "x=1 | x=2 | slow y=1 x?2; x?1 y?"
    assert judged(text, ["serializable", "strong-snapshot-isolation"]).validity == "valid"
    assert judged(text, "strict-serializable").validity == "invalid"


def test_an_inferred_edge_tells_its_reason():
    [anomaly] = judged(TORN_PAIR, "serializable").anomalies
    assert (anomaly.name, anomaly.events) == ("G0", [3, 4, 6])
    assert anomaly.message.startswith("under snapshot-isolation, each of 2 transactions")
    sentence = (
        "line 3 wrote 1 to key 'y' before line 4 wrote 2, as line 6 read 2 and comes after line 3, the writer of 1 "
        "(line 3 wrote 1 to key 'x', and line 6 read that)"
    )
    assert anomaly.data["cycle"]["edges"][0] == {"kind": "ww", "key": "y", "sentence": sentence}
    manual = (ROOT / "docs/reference/consistency-models.md").read_text()
    assert all(edge["sentence"] in manual for edge in anomaly.data["cycle"]["edges"])


def test_a_valid_verdict_says_that_the_check_is_incomplete():
    assert judged("x=1; x?1", "snapshot-isolation").notes == [INCOMPLETE]
    assert judged("x=1; x?1", "read-committed").notes == judged("x+1; x:1").notes == []


def test_a_search_of_all_commit_orders_agrees():
    tally = compare(range(400))
    assert {outcome for _, outcome in tally} == {"valid", "found"}
    assert len(tally) == 12 and min(tally.values()) > 20


def test_each_model_alone_agrees_and_the_cited_transactions_prove_its_cycle():
    proofs = 0
    for seed in range(600):
        events, model = random_history(seed), STRONG[seed % len(STRONG)]
        found = isolated(events, "rw-register", model)
        assert (found.validity == "invalid") == (model in isolated(events, "rw-register").figures["rules_out"])
        for anomaly in found.anomalies:
            if anomaly.message.startswith("under "):
                proofs += 1
                assert not truths(only_lines(events, anomaly.events))[model.replace("strict", "strong")], seed
    assert proofs > 5


def test_a_proof_of_several_rounds_tells_and_cites_the_orders_that_it_rests_on():
    nested = 0
    for seed in range(60):
        events = with_a_stale_read(seed)
        for anomaly in isolated(events, "rw-register", "serializable").anomalies:
            if " is older than " in anomaly.message:
                nested += 1
                assert isolated(only_lines(events, anomaly.events), "rw-register", "serializable").anomalies, seed
    assert nested


def with_a_stale_read(seed):
    events = simulate("strict", 60, seed, workload="rw-register", keys=4, hot=False, length=5)
    events = [(line, *event) for line, event in enumerate(events, 1)]
    reads = [step for _, _, kind, steps in events if kind == "ok" for step in steps if step[0] == "r" and step[2]]
    read = Random(seed).choice(reads)
    read[2] = read[2] - 1 or None
    return events


def only_lines(events, lines):
    """Keep the transactions that end in these lines, without their reads from other transactions."""
    begun, kept = {}, []
    for event in events:
        if event[0] in lines:
            kept += [begun[event[1]], event]
        begun[event[1]] = event
    written = {(key, value) for *_, steps in kept for f, key, value in steps if f == "w"}
    pruned = []
    for invocation, answer in zip(kept[::2], kept[1::2], strict=True):
        steps = [[f, key, value] for f, key, value in answer[3] if value is None or (key, value) in written]
        pruned += [(*invocation[:3], steps), (*answer[:3], steps)]
    return sorted(pruned)


@pytest.mark.parametrize(("text", "model"), [(FLAPPING, "strict-serializable"), (LONG_FORK, "snapshot-isolation")])
def test_the_transactions_of_a_cycle_may_lie_in_different_windows(text, model, monkeypatch):
    monkeypatch.setattr(windows, "TRANSACTIONS_MAX", 3)
    others = "; ".join(f"{key}=1" for key in "abcdefghij")
    fillers = (others.replace("1", str(number)) for number in count(1))
    phases = text.replace("| x?", "; x?").split(";")
    spread = "; ".join(f"{phase}; {next(fillers)}" for phase in phases)
    assert judged(spread, model).anomalies[0].message.startswith("under ")


@pytest.mark.parametrize(
    ("level", "model"),
    [("strict", "strict-serializable"), ("stale", "serializable"), ("snapshot", "strong-snapshot-isolation")],
)
def test_small_windows_raise_no_false_alarm(level, model, monkeypatch):
    monkeypatch.setattr(windows, "TRANSACTIONS_MAX", 40)
    monkeypatch.setattr(windows, "CARRIED_MAX", 20)
    events = simulate(level, 1000, workload="rw-register", crashes=0.05)
    assert isolated([(line, *event) for line, event in enumerate(events)], "rw-register", model).validity == "valid"


@pytest.mark.parametrize("workload", ["list-append", "rw-register"])
def test_hubs_change_no_verdict(workload, monkeypatch):
    histories = [commit_orders.small(workload, seed) for seed in range(300)]
    direct = [isolated(events, workload).figures["rules_out"] for events in histories]
    monkeypatch.setattr(graph, "DIRECT_MISSES_MAX", 0)
    assert [isolated(events, workload).figures["rules_out"] for events in histories] == direct


def serial(transactions):
    events = []
    for number, steps in enumerate(transactions):
        events += [(number % 10, "invoke", steps), (number % 10, "ok", steps)]
    return [(line, *event) for line, event in enumerate(events, 1)]


def test_many_reads_that_miss_many_writes_take_few_edges():
    events = serial([["w", 0, number]] if number % 2 else [["r", 0, None]] for number in range(1200))
    scan = RwRegister()
    scan.read(events)
    scan.infer(0)
    assert len(scan.graph.sources) == 1200
    assert isolated(events, "rw-register", "serializable").validity == "valid"
    assert isolated(events, "rw-register").anomalies[0].name == "G-single-realtime"


def test_writes_that_time_out_and_are_read_take_few_edges():
    events = history("; ".join(["info x=1; x?1"] * 300))
    for place, (_, _, _, [step]) in enumerate(events):
        step[2] = step[2] and 1 + place // 4
    scan = RwRegister()
    scan.read(events)
    scan.infer(2)
    assert len(scan.graph.sources) < 2 * 300
    assert isolated(events, "rw-register").validity == "valid"


def test_a_long_cycle_is_told_by_its_ends_and_a_count(tmp_path, capsys):
    size = 1000
    ring = [[["r", (number - 1) % size, [1]], ["append", number, 1]] for number in range(size)]
    events = [
        {"process": process, "type": kind, "value": steps}
        for kind in ("invoke", "ok")
        for process, steps in enumerate(ring)
    ]
    (tmp_path / "h").write_text("\n".join(map(json.dumps, events)))
    assert main(["check", str(tmp_path / "h"), "--model", "list-append", "--html", str(tmp_path / "page.html")]) == 1
    printed, page = capsys.readouterr().out, (tmp_path / "page.html").read_text()
    assert len(printed.splitlines()) < 15 and page.count("<rect") == 9
    for text in (printed, page):
        assert "each of 1,000 transactions" in text
        assert "992 more edges lead from line 1005 to line 1997 (992 wr)" in text
        assert "ine 2000 appended 1 to key 999, and line 1001 read that" in text
