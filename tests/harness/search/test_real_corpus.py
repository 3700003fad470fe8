"""A known bug on real nodes may not reproduce.  A list of verdicts stands in for the nodes."""

from types import SimpleNamespace

import msgspec
import pytest
from msgspec.structs import replace

from checkers.verdict import Anomaly, Verdict, result
from harness.run.execution import execute
from harness.search.known_bugs import corpus, corpus_entry, retest

ENTRY = replace(corpus.read_entry(corpus.CORPUS / "halves-lost-write.json"), anomalies=["durability/lost-write"])
REAL = replace(ENTRY, backend="local", subject="")
VERDICTS = {
    ".": Verdict("valid", []),
    "?": Verdict("unknown", []),
    "x": Verdict("invalid", [result("durability", [Anomaly("lost-write", "lost", [])])]),
}


@pytest.fixture
def runs(monkeypatch):
    history, letters = execute(ENTRY.plan).history, []

    def next_run(plan, **_):
        return SimpleNamespace(plan=plan, history=history, verdict=VERDICTS[letters.pop(0)])

    for module in (corpus, retest):
        monkeypatch.setattr(module, "plan_obstacles", lambda *_: [])
        monkeypatch.setattr(module, "execute", next_run)
    return letters


@pytest.mark.linux("for the backend local")
def test_a_failure_that_no_replay_shows_may_have_been_fixed_too_early(runs, tmp_path):
    path = tmp_path / "bug.json"
    path.write_bytes(msgspec.json.encode(REAL))
    runs += "....."
    assert "fixed the bug already" in [*corpus.measure(path)][-1]


@pytest.mark.linux("for the backend local")
def test_replays_are_counted_and_decide_the_number_of_runs(runs, tmp_path):
    path = tmp_path / "bug.json"
    path.write_bytes(msgspec.json.encode(REAL))
    runs += "x..?x"
    first, *_, last = corpus.measure(path)
    assert "may not reproduce" in first and "2 of 5 replays" in last
    entry = corpus.read_entry(path)
    assert (entry.shown, entry.replays, entry.runs_per_test) == (2, 5, 9)
    assert "does not prove a fix" in corpus.caveat(entry) and "about 4%" in corpus.caveat(entry)
    assert (ENTRY.runs_per_test, corpus.caveat(ENTRY), REAL.runs_per_test) == (1, None, corpus_entry.RUNS_MAX)


@pytest.mark.parametrize(
    ("letters", "said"), [("..x", "bug shows"), ("?x", "bug shows"), ("?..", "unknown"), ("...", "")]
)
def test_each_run_must_pass(runs, letters, said):
    runs += letters
    entry = replace(REAL, replays=5, shown=5)
    lines = corpus.retest_lines(entry, corpus.retest(entry, corpus.where_to("local", None)))
    assert not runs
    assert said in lines[0] if said else not lines
