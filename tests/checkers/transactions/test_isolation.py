"""Each anomaly is planted and found, with its words and its evidence."""

import json
import re
from pathlib import Path

import pytest

import knhk
from checkers.compose import check
from checkers.history import CheckEntry
from checkers.transactions.isolation import isolated
from checkers.transactions.models import ANOMALIES, MODELS, WEAK_ANOMALIES, WORKLOADS
from harness.cli.parser import main
from harness.support.places import ROOT
from knhk_dev.bench.transaction_histories import edn_lines, json_lines, simulate
from tests.checkers.histories import Book, header
from tests.checkers.transactions.commit_orders import compare, possible


def step(word):
    """x+1 appends, x=1 writes, x:12 reads the list [1, 2], and x?1 reads a register."""
    key, sign, digits = word[0], word[1], [int(digit) for digit in word[2:]]
    f = {"+": "append", "=": "w"}.get(sign, "r")
    return [f, key, digits if sign == ":" else digits[0] if digits else None]


def history(text):
    """Transactions between "|" overlap, and ";" waits for all but "slow" ones.  "P" marks those of one process."""
    events, late = [], []
    for phase in text.split(";"):
        ends = []
        for words in map(str.split, phase.split("|")):
            steps = [step(word) for word in words if word not in ("P", "slow", "fail", "info")]
            process = "p" if "P" in words else len(events)
            events.append((process, "invoke", [[f, key, None if f == "r" else value] for f, key, value in steps]))
            outcome = words[0] if words[0] in ("fail", "info") else "ok"
            (late if "slow" in words else ends).append((process, outcome, steps))
        events += ends
    return [(line, *event) for line, event in enumerate(events + late, 1)]


def judged(text, *models, **options):
    return isolated(history(text), "rw-register" if re.search("[=?]", text) else "list-append", *models, **options)


PLANTED = [
    ("garbage-read", "x+1; x:12", "read-uncommitted", None),
    ("duplicate-elements", "x+1; x:11", "read-uncommitted", None),
    ("G0", "x+1 y+1 | x+2 y+2; x:12 y:21", "read-uncommitted", None),
    ("G1a", "fail x+1; x:1", "read-committed", "read-uncommitted"),
    ("dirty-update", "fail x+1; x+2; x:12", "read-committed", "read-uncommitted"),
    ("G1b", "x+1 x+2 | x:1", "read-committed", "read-uncommitted"),
    ("G1c", "x+1 y:1 | y+1 x:1", "read-committed", "read-uncommitted"),
    ("future-read", "x:1 x+1", "read-committed", "read-uncommitted"),
    ("incompatible-order", "x+1 | x+2; x:12 | x:21", "read-committed", "read-uncommitted"),
    ("reordered-appends", "x+1 x+2; x:21", "read-committed", "read-uncommitted"),
    ("unseen-own-write", "x+1 x:", "read-committed", "read-uncommitted"),
    ("lost-write", "x+1; x+2; x:2", "strong-snapshot-isolation", "strong-session-serializable"),
    ("G-single", "x+1 y+1 | x:1 y:", "snapshot-isolation", "strong-read-committed"),
    ("lost-update", "x: x+1 | x: x+2", "snapshot-isolation", "strong-read-committed"),
    ("internal", "x+1 | x: x:1", "snapshot-isolation", "strong-read-committed"),
    ("G-nonadjacent", "x+1 | y+1 | x:1 y: | y:1 x:", "snapshot-isolation", "strong-read-committed"),
    ("G2-item", "x: y+1 | y: x+1", "repeatable-read", "strong-snapshot-isolation"),
    ("garbage-read", "x=1; x?2", "read-uncommitted", None),
    ("G1a", "fail x=1; x?1", "read-committed", "read-uncommitted"),
    ("G1b", "x=1 x=2 | x?1", "read-committed", "read-uncommitted"),
    ("G1c", "x=1 y?1 | y=1 x?1", "read-committed", "read-uncommitted"),
    ("future-read", "x?1 x=1", "read-committed", "read-uncommitted"),
    ("unseen-own-write", "x=1 x?", "read-committed", "read-uncommitted"),
    ("lost-write", "x=1; x=2; x?1", "strong-snapshot-isolation", "strong-session-serializable"),
    ("G-single", "x=1; x?1 x=2 y=1 | x?1 y?1", "snapshot-isolation", "strong-read-committed"),
    ("lost-update", "x=1; x?1 x=2 | x?1 x=3", "snapshot-isolation", "strong-read-committed"),
    ("internal", "x=1 | x? x?1", "snapshot-isolation", "strong-read-committed"),
    ("G-nonadjacent", "x=1 | y=1 | x?1 y? | y?1 x?", "snapshot-isolation", "strong-read-committed"),
    ("G2-item", "x? y=1 | y? x=1", "serializable", "strong-snapshot-isolation"),
    ("G-single-process", "P x=1; P x=2; P x?1", "strong-session-snapshot-isolation", "serializable"),
    ("G-single-realtime", "x=1; x=2; x?1; x?2", "strong-snapshot-isolation", "strong-session-serializable"),
]
for name, text, base in [
    ("G0", "P x+1; P x+2; x:21", "read-uncommitted"),
    ("G1c", "P x:1; P x+1", "read-committed"),
    ("G-single", "P x+1; P x:; x:1", "snapshot-isolation"),
    ("G-nonadjacent", "P x+1 | slow y+1 | slow y:1 x:; P y:", "snapshot-isolation"),
    ("G2-item", "P x+1 | slow y+1 x:; P y:", "serializable"),
]:
    PLANTED.append((f"{name}-process", text, f"strong-session-{base}", "serializable"))
    PLANTED.append((f"{name}-realtime", text.replace("P ", ""), f"strong-{base}", "strong-session-serializable"))


@pytest.mark.parametrize(("name", "text", "forbids", "allows"), PLANTED)
def test_a_planted_anomaly_is_found_by_the_models_that_forbid_it(name, text, forbids, allows):
    found = judged(text, forbids)
    assert name in [anomaly.name for anomaly in found.anomalies] and forbids in found.figures["rules_out"]
    assert allows is None or judged(text, allows).validity != "invalid"


def test_each_anomaly_is_planted():
    assert {name for name, *_ in PLANTED} | {"wrong-steps"} == set(ANOMALIES) - set(WEAK_ANOMALIES)


@pytest.mark.parametrize("answer", [[], None, [["r", "y", []]], [["append", "x", 2]], [["append", "x", 1]] * 2, ["x"]])
def test_an_answer_must_repeat_the_steps(answer):
    found = isolated([(1, 0, "invoke", [["append", "x", 1]]), (2, 0, "ok", answer)], "list-append", "read-uncommitted")
    assert [(anomaly.name, anomaly.events) for anomaly in found.anomalies] == [("wrong-steps", [2])]


def test_a_cycle_cites_the_read_that_proves_its_edges():
    [anomaly] = judged("x+1 y+1 | x+2 y+2; x:12; y:21", "serializable").anomalies
    cycle = anomaly.data["cycle"]
    assert anomaly.events == [3, 4, 6, 8] and json.loads(json.dumps(cycle)) == cycle
    assert cycle["transactions"][0] == {"line": 3, "process": 0, "steps": [["append", "x", 1], ["append", "y", 1]]}
    sentence = "line 3 appended 1 to key 'x' before line 4 appended 2, as line 6 read both"
    assert cycle["edges"][0] == {"kind": "ww", "key": "x", "sentence": sentence}


def test_the_worst_anomaly_is_first_as_its_shortest_cycle():
    found = judged("a: b+1 | b: a+1; x+1 z:1 | y+1 x:1 | z+1 y:1; u+1 v:1 | v+1 u:1")
    assert [(one.name, len(one.events)) for one in found.anomalies] == [("G1c", 2), ("G1c", 3), ("G2-item", 2)]
    assert found.notes == ["rules out read-committed, and each stronger model"]


@pytest.mark.parametrize("workload", WORKLOADS)
@pytest.mark.parametrize("level", ["stale", "snapshot", "forks", "committed"])
def test_the_cited_transactions_and_the_writers_of_what_they_read_prove_the_cycle(workload, level):
    events = [(line, *event) for line, event in enumerate(simulate(level, 400, workload=workload, crashes=0))]
    cycles = [anomaly for anomaly in isolated(events, workload).anomalies if "cycle" in anomaly.data]
    for anomaly in cycles:
        begun, kept = {}, []
        for event in events:
            kept += [begun[event[1]], event] if event[0] in anomaly.events else []
            begun[event[1]] = event
        again = isolated(sorted(kept), workload)
        assert any("cycle" in other.data for other in again.anomalies), anomaly
    assert cycles


@pytest.mark.parametrize("text", ["x+1; x+2; x:1", "x+1; x:1; x:", "x=1; x=2; x?2; x?1"])
def test_a_write_that_a_final_read_lacks_is_lost_under_each_model(text):
    assert judged(text, "serializable").validity == "valid"
    found = judged(text, "read-uncommitted", final={len(history(text))})
    assert [anomaly.name for anomaly in found.anomalies] == ["lost-write"]


@pytest.mark.parametrize("text", ["info x+1; x+2; x:2; x:21", "fail x+1; x+2; x:2", "info x=1; x=2; x?2; x?1"])
def test_an_unacknowledged_write_may_take_effect_late_or_never(text):
    assert judged(text, final={len(history(text))}).validity == "valid"


@pytest.mark.parametrize(
    ("text", "base"),
    [
        ("x: y+1 z+1 | y: x+1 z+2", "snapshot-isolation"),
        (
            "x=1 a=1 | x=2 b=1 | y=1 c=1 | y=2 d=1 | x?1 c?1 d?1 | x?2 c?1 d?1 | y?1 a?1 b?1 | y?2 a?1 b?1",
            "serializable",
        ),
    ],
)
def test_the_documented_misses(text, base):
    assert judged(text, f"strong-{base}").validity == "valid"
    assert not possible(history(text), "strong-", base, "=" in text)


@pytest.mark.parametrize("workload", WORKLOADS)
def test_a_search_of_all_commit_orders_agrees(workload):
    tally, names = compare(workload, range(400))
    assert set(tally) <= {"valid", "invalid", "missed"} and 30 * tally["missed"] < tally["invalid"] and len(names) > 12


def test_too_little_is_unknown():
    assert [judged(text).validity for text in ("x+1", "x: | x:", "fail x+1; x:")] == ["unknown"] * 3


@pytest.mark.parametrize("workload", WORKLOADS)
@pytest.mark.parametrize(
    ("level", "holds", "fails"),
    [
        ("strict", "strict-serializable", None),
        ("stale", "serializable", "strong-session-serializable"),
        ("snapshot", "strong-snapshot-isolation", "serializable"),
        ("committed", "strong-read-committed", "snapshot-isolation"),
        ("dirty", "read-uncommitted", "read-committed"),
    ],
)
def test_a_simulated_database_has_its_level(workload, level, holds, fails, tmp_path):
    events = list(simulate(level, 1000, workload=workload, hot=False))
    for lines in (json_lines, edn_lines):
        (tmp_path / "h").write_text("".join(lines(events)))
        assert knhk.check(tmp_path / "h", workload, consistency_models=[holds]).validity == "valid"
    if fails and workload == "rw-register":  # without real time, the order of few writes is known
        fails = "strong-" + fails.removeprefix("strong-session-")
    assert fails is None or knhk.check(tmp_path / "h", workload, consistency_models=fails).validity == "invalid"


@pytest.mark.parametrize(
    ("value", "options", "message"),
    [
        ("[[:append 1 1]]", ["--consistency-models", "snapshot"], 'model: no consistency model "snapshot"; one of'),
        ("[[:append 1 1]]", ["--initial", "1"], "h: initial is a list"),
        ("[[:append 1 1]]", ["--independent"], "model: list-append has no option"),
        ("[[:w 1 1]]", [], "h: line 2: the value is [['w', 1, 1]]; a transaction is a list of steps [\"append\""),
        ("3", [], "h: line 1: the value is 3; a transaction is"),
        ("[[:append 1]]", [], "h: line 1: the value is"),
        ("[[:r 1 5]]", [], "h: line 2: the read of key 1 is 5, and not a list"),
        ("[[:append 1 1] [:append 1 1]]", [], "h: line 2: 1 was written to key 1 before"),
    ],
)
def test_bad_input_gets_one_line(value, options, message, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    Path("h").write_text("".join(f"{{:process 0 :type :{kind} :value {value}}}\n" for kind in ("invoke", "ok")))
    assert main(["check", "h", "--model", "list-append", *options]) == 64
    [line] = capsys.readouterr().err.splitlines()
    assert line.startswith(message)


def test_the_manual_shows_what_the_command_prints(tmp_path, capsys):
    events = [
        {"process": process, "type": kind, "value": steps} for _, process, kind, steps in history("x+1 y+1; x:1 y:")
    ]
    events.append({"process": "nemesis", "type": "info", "f": "kill", "value": ["n1"]})
    (tmp_path / "h").write_text("\n".join(map(json.dumps, events)))
    assert main(["check", str(tmp_path / "h"), "--model", "list-append", "--consistency-models", "serializable"]) == 1
    page = (ROOT / "docs/guides/transactions.md").read_text()
    printed = capsys.readouterr().out
    assert all(line in printed for line in re.search(r"```text\n(.*?)```", page, re.S)[1].splitlines())
    models = (ROOT / "docs/reference/consistency-models.md").read_text()
    assert all(f"`{name}`" in models for name in MODELS if not name.startswith("strong"))


@pytest.mark.parametrize(
    ("text", "consistency", "validity", "first"),
    [
        ("x+1; x+2; x:1; x:12", "serializable", "valid", None),
        ("x+1; x+2; x:1; x:12", "strict-serializable", "invalid", "G-single-process"),
        ("x+1; x+2; x:2", "serializable", "invalid", "lost-write"),
        ("y+1 z:1; z+1 y:1; x+1; x+2; x:2", "serializable", "invalid", "lost-write"),
        ("y+1 z:1; z+1 y:1; x+1; x+2; x:12", "serializable", "invalid", "G1c"),
        ("x=1; x?1 x=2; x?1 x=3; x?3", "snapshot-isolation", "invalid", "lost-update"),
        ("x+1; x+1; x:1", "serializable", "unknown", None),
    ],
)
@pytest.mark.parametrize("objects", [["a"], ["a", "b"]])
def test_a_run_is_judged_with_its_final_reads(text, consistency, validity, first, objects):
    checks = [CheckEntry("transactions", {"consistency": consistency})]
    book, events = Book(header(checks=checks, **dict.fromkeys(objects, "own"))), history(text)
    for name in objects:
        for invoke, answer in zip(events[::2], events[1::2], strict=True):
            book.end(book.begin("txn", 0, name, invoke[3], final=answer is events[-1]), "ok", answer[3])
    found = check(book.history).results[0]
    assert (found.validity, found.anomalies[0].name if found.anomalies else None) == (validity, first)
    assert "crashed" not in str(found.notes)
