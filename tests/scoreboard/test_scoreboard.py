import ast
import json

import pytest

from harness.support.places import ROOT
from tests.scoreboard import mutations, table
from tests.scoreboard.command import main
from tests.scoreboard.sweep import Try


def test_each_mutation_still_fits_the_mesh():
    """After a change to such a line, write the same mutation for the new line."""
    halves = mutations.stored()
    assert len(halves["held-out"]) == mutations.HELD_OUT_COUNT
    for name, mutation in (halves["tuning"] | halves["held-out"]).items():
        assert (ROOT / mutation.file).read_text().count(mutation.old) == 1, name


def test_a_draw_holds_out_new_mutations_of_both_commits_that_can_be_imported(tmp_path, monkeypatch):
    shared = "def start():\n    return b'a' + b'b'\n\n\ndef add(a):\n    return a + 1\n\n\nstart()\n"
    sources = {"old": shared + "def gone(a):\n    a.pop()\n", "new": shared + "def added(a):\n    a.clear()\n"}

    def unpack(commit, folder, paths):
        (folder / "knhk_mesh").mkdir(parents=True)
        (folder / "knhk_mesh" / "__init__.py").touch()
        (folder / "knhk_mesh" / "node.py").write_text(sources[commit])
        return folder

    file = tmp_path / "mutations.toml"
    file.write_text(
        '[tuning.node-0]\nfile = "knhk_mesh/node.py"\nold = "a.pop()"\nnew = "pass"\n'
        '[held-out.node-1]\nfile = "knhk_mesh/node.py"\nold = "    return a + 1\\n"\nnew = "    return a + 2\\n"\n'
    )
    monkeypatch.setattr(mutations, "FILE", file)
    monkeypatch.setattr(mutations, "unpack", unpack)
    monkeypatch.setattr(mutations, "_is_noticed", lambda checkout, mutation: True)
    mutations.draw(1, 1, ["old", "new"])
    found = {half: {name: one.new.strip() for name, one in drawn.items()} for half, drawn in mutations.stored().items()}
    assert found == {"tuning": {"node-1": "return a + 2"}, "held-out": {"node-2": "return (a - 1)"}}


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
