"""What the manual shows of programs is true, and so are the findings in the libraries that they test."""

import re
import runpy
import shutil
import subprocess
from pathlib import Path

import pytest

import knhk
from harness.api.law_program import Running
from knhk import LawBroken, Mesh, Program, Untested, laws, meanings
from tests.further_cases import nightly
from tests.waiting import PATIENCE_S

DOCS = Path(__file__).parents[2] / "docs"
EXAMPLES = DOCS / "examples" / "crdt-laws"
GUIDE = (DOCS / "guides/crdt-laws.md").read_text().partition("## A type in another language")[2]
REFERENCE = (DOCS / "reference/crdt-laws.md").read_text().partition("## A type in another language")[2]
AROUND_THE_BUGS = {
    "yjs": "--retry",
    "automerge": "--reread",
    "loro": "--new-id",
    "collabs": "--causal --no-merge",
}
LIBRARY_TESTS = re.findall(r"^test_(\w+) =", (EXAMPLES / "javascript/test_libraries.py").read_text(), re.MULTILINE)
# The way around this example's bug is --jitter, whose runs do not repeat. So a fixed run tests the example.
LIBRARY_TESTS.remove("loro_tree_undo")
ON_EACH_CHANGE = ["yjs_rich_text", "yjs_text_undo", "automerge_map", "loro_tree", "collabs_movable_list"]
AT_NIGHT = [name for name in LIBRARY_TESTS if name not in ON_EACH_CHANGE]

pytestmark = pytest.mark.filterwarnings("ignore:.* had time for only")


@pytest.fixture(scope="module")
def javascript(tmp_path_factory):
    """A copy of the examples in JavaScript, with their libraries."""
    if not shutil.which("npm"):
        pytest.skip("Node.js and npm are not installed")
    folder = tmp_path_factory.mktemp("laws") / "javascript"
    shutil.copytree(EXAMPLES / "javascript", folder, ignore=shutil.ignore_patterns("node_modules"))
    install = ["npm", "install", "--no-audit", "--no-fund", "--ignore-scripts"]
    subprocess.run(install, cwd=folder, check=True, timeout=PATIENCE_S)
    return folder


@pytest.fixture
def briefly(monkeypatch):
    """The tests of an example search for half a second, and for as long as it takes to have evidence."""
    monkeypatch.setattr("harness.api.laws.LIMIT_S", 0.5)
    monkeypatch.setattr("harness.api.laws.LIMIT_S_PER_EXAMPLE", 0)


def block(page, language):
    return next(text for name, text in re.findall(r"```(\w*)\n(.*?)```", page, re.DOTALL) if name == language)


def test_the_first_example_passes(javascript, briefly, capsys):
    (javascript / "map.mjs").write_text(block(GUIDE, "js"))
    (javascript / "test_yjs.py").write_text(block(GUIDE, "python"))
    runpy.run_path(str(javascript / "test_yjs.py"))["test_map"]()
    assert "the meaning judged" in capsys.readouterr().out


@pytest.mark.parametrize("name", [*ON_EACH_CHANGE, *nightly(*AT_NIGHT)])
def test_a_library_keeps_the_laws_apart_from_its_finding(javascript, briefly, name, monkeypatch, capsys):
    library = name.partition("_")[0]

    def around_the_bugs(command, **options):
        program = Program(f"{command} {AROUND_THE_BUGS[library]}", cwd=javascript)
        return laws(program, derandomize=True, **options)

    monkeypatch.setattr(knhk, "laws", around_the_bugs)
    runpy.run_path(str(javascript / "test_libraries.py"))[f"test_{name}"]()
    assert re.search(f"{library}_mjs_.* kept the laws .* the meaning judged", capsys.readouterr().out)


@pytest.mark.parametrize(
    ("library", "meaning"), [("yjs", meanings.rich_text), ("automerge", meanings.peritext)], ids=["yjs", "automerge"]
)
def test_a_sync_protocol_passes_marks_on_after_a_restart(javascript, library, meaning):
    """A brief search may end before its first run with a sync protocol."""
    with Running(Program(f"node {library}.mjs rich-text", cwd=javascript)) as kind:
        a, b, c = Mesh(kind, 3, meaning=meaning)
        a.do(["paste", 0, "abc"])
        a.sync(b)
        b.restart()
        a.do(["mark", 0, 2, "bold", True])
        a.sync(b)
        b.sync(c)
        assert c.replica.value() == [{"insert": "ab", "attributes": {"bold": True}}, {"insert": "c"}]


def test_the_script_of_the_page_repeats_the_failure_of_automerge(javascript, monkeypatch):
    what, *script = block(REFERENCE, "").removeprefix("LawBroken: ").rstrip().split("\n    ")
    code = "\n".join(script)
    monkeypatch.chdir(javascript)
    with pytest.raises(LawBroken, match=re.escape(what)):
        exec(code, {})
    exec(code.replace("mjs map", "mjs map --reread"), {})


def read_out_of_order(program):
    with Running(program) as kind:
        a, b, reader = Mesh(kind, 3, meaning=meanings.sequence)
        updates = {}
        for place, letter in enumerate("abcde"):
            writer, other = (b, a) if letter == "c" else (a, b)
            updates[letter] = writer.do(["insert", place, letter])
            other.hear(updates[letter])
        for letter in "ceabd":
            reader.hear(updates[letter])


def test_the_laws_see_that_yjs_keeps_updates_back(javascript):
    with pytest.raises(LawBroken, match="c shows 'ab', but a showed 'abcde'"):
        read_out_of_order(Program("node yjs.mjs text", cwd=javascript))
    read_out_of_order(Program("node yjs.mjs text --retry", cwd=javascript))


def test_the_laws_see_that_yjs_undoes_a_part_of_a_word(javascript):
    with Running(Program("node yjs.mjs text-ranges --undo", cwd=javascript)) as kind:
        a, _ = Mesh(kind, 2, meaning=meanings.sequence)
        for request in (["paste", 0, "abc"], ["delete", 0, 2], ["undo"], ["insert", 1, "x"], ["undo"]):
            a.do(request)
        with pytest.raises(LawBroken, match="a shows 'b', but the undo must give"):
            a.do(["undo"])


def test_the_sync_of_yjs_passes_on_an_update_that_was_kept_back(javascript):
    with Running(Program("node yjs.mjs text", cwd=javascript)) as kind:
        a, b, c = Mesh(kind, 3, meaning=meanings.sequence)
        c.do(["insert", 0, "c"])
        c.sync(a)
        b.receive(c.send(b))
        b.receive(a.send(b))
        a.do(["insert", 1, "a"])
        b.receive(a.send(b))  # b keeps "a" back until it gets "c" from c
        c.sync(b)
        assert c.replica.value() == "ca"


def undo_a_move_among_concurrent_siblings(program):
    with Running(program) as kind:
        a, b = Mesh(kind, 2, meaning=meanings.ordered_tree)
        message = a.do(["create", 0, None, 0])
        b.do(["create", 1, None, 0])
        b.hear(message)
        first_node, _ = b.replica.value()[0]
        b.do(["move", first_node, None, 1])
        b.do(["undo"])


def test_the_laws_see_that_loro_undoes_a_move_wrongly(javascript):
    with pytest.raises(LawBroken, match="the undo must give"):
        undo_a_move_among_concurrent_siblings(Program("node loro.mjs tree --undo", cwd=javascript))
    undo_a_move_among_concurrent_siblings(Program("node loro.mjs tree --undo --jitter", cwd=javascript))


def test_the_laws_see_that_collabs_keeps_a_deleted_item(javascript):
    with Running(Program("node collabs.mjs list", cwd=javascript)) as kind:
        a, b, c = Mesh(kind, 3, meaning=meanings.sequence)
        b.do(["insert", 0, 0])
        c.hear(b.tell())
        a.do(["insert", 0, 1])
        b.do(["delete", 0])
        a.hear(b.tell())
        with pytest.raises(LawBroken, match=r"c shows \[1, 0\]"):
            c.hear(a.tell())


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("yjs-stuck-updates.mjs", "the writers show abcde, and the reader shows ab"),
        ("yjs-partial-undo.mjs", 'with 0 steps left to undo, the text is "b"'),
        ("yjs-undo-of-remove.mjs", "x was first, and is undefined after all edits are undone"),
        ("yjs-lost-mark.mjs", '[{"insert":"def","attributes":{"bold":true}}] becomes [{"insert":"def"}]'),
        ("yjs-spreading-mark.mjs", 'only a was bold, and now: [{"insert":"ac","attributes":{"bold":true}}]'),
        ("automerge-stale-key.mjs", "b shows new, c shows newold, and c shows new after it is loaded again"),
        ("loro-equal-positions.mjs", "after the delete of y, xy becomes xny; after a move and its undo, yx"),
        ("collabs-deleted-letter.mjs", "a has the letters a, and c has ab"),
        ("collabs-early-update.mjs", "the second writer shows undefined, and the reader shows 1"),
    ],
)
def test_a_finding_shows_without_the_harness(javascript, script, expected):
    assert subprocess.check_output(["node", script], cwd=javascript, text=True, timeout=PATIENCE_S).strip() == expected


@pytest.mark.nightly
def test_loro_panics_without_the_harness(javascript):
    script = ["node", "loro-restart-panic.mjs"]
    done = subprocess.run(script, cwd=javascript, capture_output=True, text=True, timeout=PATIENCE_S, check=False)
    assert done.returncode != 0 and "counter should be continuous" in done.stderr


def test_a_missing_library_is_named(javascript, tmp_path):
    shutil.copytree(javascript, tmp_path / "bare", ignore=shutil.ignore_patterns("node_modules"))
    with pytest.raises(Untested, match=r"exited with code 1; its stderr says: .*Cannot find package 'yjs'"):
        laws(Program("node yjs.mjs text", cwd=tmp_path / "bare"))()


def test_the_page_names_the_versions_of_the_examples():
    versions = re.findall(r'"(\d+\.\d+\.\d+)"', (EXAMPLES / "javascript/package.json").read_text())
    assert len(versions) == 6
    assert [version for version in versions if version not in REFERENCE] == []


@pytest.mark.skipif(not shutil.which("go"), reason="Go is not installed")
def test_the_example_in_go_passes(briefly, monkeypatch, tmp_path, capsys):
    subprocess.run(["go", "mod", "download"], cwd=EXAMPLES / "go", check=True, timeout=PATIENCE_S)
    monkeypatch.chdir(tmp_path)
    runpy.run_path(str(EXAMPLES / "go/test_text.py"))["test_text"]()
    assert "the meaning judged" in capsys.readouterr().out
