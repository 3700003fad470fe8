import ast
import json
import tomllib

import pytest

from harness.support.places import ROOT
from tests.scoreboard import mutations, table
from tests.scoreboard.command import main
from tests.scoreboard.sweep import Try


def test_each_mutation_still_fits_the_mesh():
    """After a change to such a line, write the same mutation for the new line."""
    halves = tomllib.loads(mutations.FILE.read_text())
    assert [len(half) for half in halves.values()] == [50, 50]
    for name, mutation in (halves["tuning"] | halves["held-out"]).items():
        assert (ROOT / mutation["file"]).read_text().count(mutation["old"]) == 1, name


def test_a_mutation_changes_one_place_even_among_equal_lines():
    source = "def f(a):\n    a.pop()\n    if a < 1:\n        a.pop()\n"
    mutants = {source.replace(old, new) for _, old, new in mutations.mutations_of("f.py", source)}
    assert len(mutants) == 5 and all(ast.parse(mutant) and mutant.count("pass") <= 1 for mutant in mutants)


def test_a_late_find_is_a_miss_and_a_gain_hides_no_loss_of_another_subject():
    before = table.times_of([Try("a/x", 0, 5, "halves"), Try("b/y", 0, 60)], 60)
    after = table.times_of([Try("a/x", 0, 70, "halves"), Try("b/y", 0, 1, "halves")], 60)
    assert table.worse_subjects(before, after) == ["a"]
    assert table.bug_rows({"before": before, "after": after}) == [["a/x", "5.0", "missed"], ["b/y", "missed", "1.0"]]


@pytest.mark.skipif(not (ROOT / ".git").exists(), reason="the scoreboard measures commits")
def test_a_try_finds_a_bug_and_is_made_once(tmp_path):
    for _ in range(2):
        assert main(["raft/read-without-quorum", "--tries", "1", "--store", str(tmp_path)]) == 0
    (file,) = tmp_path.iterdir()
    assert json.loads(file.read_text())["found_by"].startswith("opening-")
