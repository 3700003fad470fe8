"""The report names what the runs did not test, also for runs that were only counted."""

import json
import re
from pathlib import Path

import pytest

from checkers.compose import check
from checkers.verdict import Verdict, result
from harness.cli.parser import main
from harness.explain.untested import untested
from harness.report.write import write_report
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
    notes = ["ticks was not checked: it takes no time", "bank has no checker, so its results were not judged", "fine"]
    results = [
        result("linearizable", [], notes=["register: never succeeded, so not tested: cas, write"]),
        result("telemetry", [], unknown=["some events are lost, so their counters were not checked"]),
    ]
    assert untested(Verdict("unknown", results, notes)) == [
        *notes[:2],
        "register: never succeeded, so not tested: cas",
        "register: never succeeded, so not tested: write",
    ]


def test_the_notes_of_the_checkers_are_recognised():
    book = Book(header(s="orset"))
    book.add(0, 1)
    assert untested(check(book.history)) == ["orset: never sent, so not tested: remove"]


@pytest.mark.parametrize("command", [("run",), ("sweep", "--seeds", "0-1")], ids=["stored", "counted"])
def test_the_report_names_the_checkers_that_the_terminal_names(command, tmp_path, capsys):
    (campaign := tmp_path / "small.toml").write_text(SMALL)
    assert main(["run", str(campaign), *SUBJECT, "--store", str(tmp_path / "other"), "--verbose"]) == 0
    notes = re.findall(r"note: (\w+ was not checked: .*)", capsys.readouterr().out)
    assert notes and main([*command, str(campaign), *SUBJECT, "--store", str(tmp_path / "store")]) == 0
    index = write_report(tmp_path / "store")
    pages = [text_of(page) for page in index.parent.glob("*.html")]
    assert len(pages) == (2 if command == ("run",) else 1)
    for text in (*pages, index.with_name("summary.md").read_text()):
        assert all(note in text.partition("Not tested")[2] for note in notes)


def test_the_report_says_in_how_many_runs_and_when_it_does_not_know(tmp_path):
    run = {"campaign": "a", "backend": "sim", "seed": 0, "virtual_s": 1}
    lines = [run | {"untested": ["cas | <b>"]}, run | {"untested": []}, run | {"campaign": "old"}]
    (tmp_path / "counted.jsonl").write_text("".join(json.dumps(line) + "\n" for line in lines))
    index = write_report(tmp_path)
    summary = index.with_name("summary.md").read_text()
    assert "cas | <b>a on sim (1 of 2 runs)" in text_of(index)
    assert r"| cas \| \<b\> | a on sim (1 of 2 runs) |" in summary
    assert "an earlier version counted these runs | old on sim |" in summary
