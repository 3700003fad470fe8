"""The example in Rust works, and what docs/findings.md says of yrs is true.

The build takes long, so its tests run at night.  test_laws_programs.py tests the same protocol on each change.
"""

import json
import re
import runpy
import shutil
import subprocess
import tomllib
from pathlib import Path

import pytest

import knhk
from harness.api.law_program import Running
from knhk import LawBroken, Mesh, Program, laws, meanings
from tests.waiting import PATIENCE_S

DOCS = Path(__file__).parents[2] / "docs"
EXAMPLE = DOCS / "examples" / "crdt-laws" / "rust"
CARGO_RUN = ["cargo", "run", "--quiet"]
BUILD_PATIENCE_S = 5 * PATIENCE_S


@pytest.fixture(scope="module")
def built():
    """Builds in the example's own `target/`, which git ignores, so that all workers of pytest share one build."""
    if not shutil.which("cargo"):
        pytest.skip("Rust and cargo are not installed")
    build = ["cargo", "build", "--quiet", "--locked", "--bins", "--examples"]
    subprocess.run(build, cwd=EXAMPLE, check=True, timeout=BUILD_PATIENCE_S)


def program(arguments):
    return Program([*CARGO_RUN, "--", *arguments.split()], cwd=EXAMPLE)


def around_the_bugs(command, **options):
    command += " --retry --handshake-first"
    if "--undo" in command:
        command += " --without=paste --without=remove"
    return laws(Program(command, cwd=EXAMPLE), derandomize=True, **options)


@pytest.mark.nightly
@pytest.mark.filterwarnings("ignore:.* had time for only")
@pytest.mark.parametrize("name", re.findall(r"^test_\w+", (EXAMPLE / "test_yrs.py").read_text(), re.MULTILINE))
def test_yrs_keeps_the_laws_apart_from_its_findings(built, name, monkeypatch, capsys):
    monkeypatch.setattr("harness.api.laws.LIMIT_S", 1)
    monkeypatch.setattr("harness.api.laws.LIMIT_S_PER_EXAMPLE", 0)
    monkeypatch.setattr(knhk, "laws", around_the_bugs)
    runpy.run_path(str(EXAMPLE / "test_yrs.py"))[name]()
    assert re.search("kept the laws .* the meaning judged", capsys.readouterr().out)


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("stuck-updates", "the writers show abcd, and the reader shows ab"),
        ("empty-event", "the relay shows {y: 1}, and its reader shows {}"),
        ("undo-of-word", "the text was empty, and is bc after all edits are undone"),
        ("undo-of-remove", "the map was {x: first}, and is {} after all edits are undone"),
    ],
)
def test_a_finding_shows_without_the_harness(built, name, expected):
    output = subprocess.check_output([*CARGO_RUN, "--example", name], cwd=EXAMPLE, text=True, timeout=PATIENCE_S)
    assert output.strip() == expected


def read_out_of_order(arguments):
    with Running(program(arguments)) as kind:
        a, b, reader = Mesh(kind, 3, meaning=meanings.sequence)
        updates = {}
        for place, letter in enumerate("abcd"):
            writer, other = (b, a) if letter == "c" else (a, b)
            updates[letter] = writer.do(["insert", place, letter])
            other.hear(updates[letter])
        for letter in "cdab":
            reader.hear(updates[letter])


@pytest.mark.nightly
def test_the_laws_see_that_yrs_keeps_updates_back(built):
    with pytest.raises(LawBroken, match="c shows 'ab', but a showed 'abcd'"):
        read_out_of_order("text")
    read_out_of_order("text --retry")


def relay_after_a_lost_update(arguments):
    with Running(program(arguments)) as kind:
        writer, relay, reader = Mesh(kind, 3, meaning=meanings.last_writer_wins_map)
        relay.sync(reader)
        writer.do(["put", "x", 1])
        writer.connect(relay)
        writer.do(["put", "y", 2])
        while (message := writer.send(relay)) is not None:
            relay.receive(message)
        relay.sync(reader)


@pytest.mark.nightly
def test_the_laws_see_that_yrs_does_not_pass_a_change_on(built):
    with pytest.raises(LawBroken, match="sync is at rest"):
        relay_after_a_lost_update("map --sync")
    relay_after_a_lost_update("map --sync --handshake-first")


@pytest.mark.nightly
def test_a_panic_becomes_an_error_and_the_program_goes_on(built):
    calls = [
        {"id": 1, "method": "new", "me": 0},
        {"id": 2, "method": "do", "me": 0, "argument": ["insert", 5, 1]},
        {"id": 3, "method": "new", "me": 0},
        {"id": 4, "method": "value", "me": 0},
    ]
    lines = "".join(json.dumps(call) + "\n" for call in calls)
    output = subprocess.check_output([*CARGO_RUN, "array"], cwd=EXAMPLE, input=lines, text=True, timeout=PATIENCE_S)
    _, failure, _, value = map(json.loads, output.splitlines())
    assert failure["id"] == 2
    assert "Index 5 is outside" in failure["error"]
    assert value == {"id": 4, "result": []}


def test_the_findings_name_the_version_of_the_example():
    pinned = tomllib.loads((EXAMPLE / "Cargo.toml").read_text())["dependencies"]["yrs"]
    assert f"| yrs {pinned.removeprefix('=')} |" in (DOCS / "findings.md").read_text()
