"""The report names what the runs did not test, also for runs that were only counted."""

import json
from pathlib import Path

import pytest

from checkers.compose import check
from checkers.verdict import Verdict, actions_not_tested, not_tested, result
from harness.cli.parser import main
from harness.explain.untested import untested, untested_actions
from harness.report.write import write_report
from harness.run.records.store import read_verdict
from tests.checkers.histories import Book, header
from tests.harness.report.test_report import text_of

SUBJECT = ("--subject", str(Path(__file__).resolve().parents[3] / "docs/examples/gossip-log/subject.toml"))
SMALL = """
name = "small"
shows = "x"
load = { duration_s = 1 }
workloads = [{ type = "gset", rate = 50 }]
"""


def test_each_checker_action_and_workload_has_a_line():
    remarks = [not_tested("no ticks", checker="ticks"), not_tested("nobody judges the bank")]
    results = [
        result("linearizable", [], notes=[actions_not_tested("register", ["cas", "write"]), "this was not checked"]),
        result("telemetry", [], unknown=[not_tested("no counters")]),
    ]
    verdict = Verdict("unknown", results, [remark.note for remark in remarks], remarks=remarks)
    assert untested(verdict) == [
        "no ticks",
        "nobody judges the bank",
        actions_not_tested("register", ["cas"]).note,
        actions_not_tested("register", ["write"]).note,
    ]
    assert untested_actions(verdict) == ["cas", "write"]


def test_an_action_that_was_never_sent_is_untested():
    book = Book(header(s="orset"))
    book.add(0, 1)
    verdict = check(book.history)
    assert untested_actions(verdict) == ["remove"] and untested(verdict) == verdict.notes


@pytest.mark.parametrize("command", [("run",), ("sweep", "--seeds", "0-1")], ids=["stored", "counted"])
def test_the_report_names_the_checkers_that_the_terminal_names(command, tmp_path, capsys):
    (campaign := tmp_path / "small.toml").write_text(SMALL)
    assert main(["run", str(campaign), *SUBJECT, "--store", str(tmp_path / "other"), "--verbose"]) == 0
    notes = [remark.note for remark in read_verdict(tmp_path / "other/small/latest").remarks if remark.checker]
    printed = capsys.readouterr().out
    assert all(note in printed for note in notes)
    assert notes and main([*command, str(campaign), *SUBJECT, "--store", str(tmp_path / "store")]) == 0
    index = write_report(tmp_path / "store")
    pages = [text_of(page) for page in index.parent.glob("*.html")]
    assert len(pages) == (2 if command == ("run",) else 1)
    for text in pages:
        assert all(note in text.partition("Not tested")[2] for note in notes)


def test_the_report_says_in_how_many_runs_and_when_it_does_not_know(tmp_path):
    run = {"campaign": "a", "backend": "sim", "seed": 0, "virtual_s": 1}
    lines = [run | {"untested": ["cas | <b>"]}, run | {"untested": []}, run | {"campaign": "old"}]
    (tmp_path / "counted.jsonl").write_text("".join(json.dumps(line) + "\n" for line in lines))
    index = write_report(tmp_path)
    assert "cas | <b>a on sim (1 of 2 runs)" in text_of(index)
    assert "not recorded for these runsold on sim" in text_of(index)
