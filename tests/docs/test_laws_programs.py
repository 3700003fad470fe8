"""What docs/crdt-laws.md shows of programs is true, and so are the findings in Yjs, Automerge and Loro."""

import re
import runpy
import shutil
import subprocess
from pathlib import Path

import pytest

import knhk
from harness.api.law_program import Running
from knhk import LawBroken, Mesh, Program, Untested, laws, meanings
from tests.waiting import PATIENCE_S

DOCS = Path(__file__).parents[2] / "docs"
EXAMPLES = DOCS / "examples" / "crdt-laws"
PAGE = (DOCS / "crdt-laws.md").read_text().partition("## A type in another language")[2]
AROUND_THE_BUGS = {"yjs": " --retry", "automerge": " --reread", "loro": " --new-id"}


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


def block(language, number=0):
    return [text for name, text in re.findall(r"```(\w*)\n(.*?)```", PAGE, re.DOTALL) if name == language][number]


def test_the_first_example_passes(javascript, briefly, capsys):
    (javascript / "map.mjs").write_text(block("js"))
    (javascript / "test_map.py").write_text(block("python"))
    runpy.run_path(str(javascript / "test_map.py"))["test_map"]()
    assert "the meaning judged" in capsys.readouterr().out


@pytest.mark.parametrize("type", ["text", "list", "map"])
@pytest.mark.parametrize("library", AROUND_THE_BUGS)
def test_a_library_keeps_the_laws_apart_from_its_finding(javascript, briefly, library, type, monkeypatch, capsys):
    def around_the_bug(command, **options):
        return laws(Program(command + AROUND_THE_BUGS[library], cwd=javascript), **options)

    monkeypatch.setattr(knhk, "laws", around_the_bug)
    runpy.run_path(str(javascript / "test_libraries.py"))[f"test_{library}_{type}"]()
    assert re.search(f"{library}_mjs_{type}.* kept the laws .* the meaning judged", capsys.readouterr().out)


def test_the_script_of_the_page_repeats_the_failure_of_automerge(javascript, monkeypatch):
    what, *script = block("").removeprefix("LawBroken: ").rstrip().split("\n    ")
    code = "\n".join(script).replace(".../my-laws", str(javascript))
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


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("yjs-stuck-updates.mjs", "the writers show abcde, and the reader shows ab"),
        ("automerge-stale-key.mjs", "b shows new, c shows newold, and c shows new after it is loaded again"),
    ],
)
def test_a_finding_shows_without_the_harness(javascript, script, expected):
    assert subprocess.check_output(["node", script], cwd=javascript, text=True, timeout=PATIENCE_S).strip() == expected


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
    assert len(versions) == 3
    assert [version for version in versions if version not in PAGE] == []


@pytest.mark.skipif(not shutil.which("go"), reason="Go is not installed")
def test_the_example_in_go_passes(briefly, monkeypatch, tmp_path, capsys):
    subprocess.run(["go", "mod", "download"], cwd=EXAMPLES / "go", check=True, timeout=PATIENCE_S)
    monkeypatch.chdir(tmp_path)
    runpy.run_path(str(EXAMPLES / "go/test_text.py"))["test_text"]()
    assert "the meaning judged" in capsys.readouterr().out
