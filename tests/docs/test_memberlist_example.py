"""The example in Go keeps the node contract, its campaigns are valid, and its planted bug is found."""

import shutil
import subprocess
from pathlib import Path

import pytest

from faults.toxiproxy import find_server
from harness.cli.parser import main

# On each change, test_foreign_subject.py tests a program that keeps the node contract, and one of its failures.
pytestmark = [pytest.mark.real_nodes, pytest.mark.nightly]

EXAMPLE = Path(__file__).parents[2] / "docs" / "examples" / "memberlist"
PROGRAM = "memberlist-gset"
CUT = """
name = "cut"
shows = "x"
[cluster]
nodes = 4
transports = ["tcp"]
[load]
duration_s = 6
[[workloads]]
type = "gset"
rate = 30
[[faults]]
fault = "cut"
shape = "halves"
start_s = 1.0
duration_s = 3.0
"""


@pytest.fixture(scope="module")
def built(tmp_path_factory):
    """A copy of the example with its program."""
    if shutil.which("go") is None or find_server() is None:
        pytest.skip("needs Go and a Toxiproxy server")
    folder = tmp_path_factory.mktemp("example") / "memberlist"
    shutil.copytree(EXAMPLE, folder, ignore=shutil.ignore_patterns(PROGRAM))
    fetch = ["go", "mod", "download"]
    fetched = subprocess.run(fetch, cwd=folder, capture_output=True, text=True)
    if fetched.returncode:
        pytest.skip(f"Go cannot get the modules: {fetched.stderr.strip()}")
    subprocess.run(["go", "build", "-o", PROGRAM], cwd=folder, check=True)
    return folder


def test_it_keeps_the_contract(built, capsys):
    assert main(["check-subject", str(built / "subject.toml")]) == 0, capsys.readouterr().out


def run(campaign, subject, store):
    options = ["--backend", "local", "--transport", "tcp", "--store", str(store)]
    return main(["run", str(campaign), "--subject", str(subject), *options])


@pytest.mark.parametrize("name", ["isolate-one", "kills"])
def test_its_campaigns_are_valid(name, built, tmp_path, capsys, nightly):
    if name == "isolate-one" and not nightly:
        pytest.skip("only in the nightly profile: by day, the test of the contract cuts links")
    assert run(EXAMPLE / "campaigns" / f"{name}.toml", built / "subject.toml", tmp_path) == 0, capsys.readouterr().out


def test_its_planted_bug_is_found(built, tmp_path, capsys):
    (tmp_path / "cut.toml").write_text(CUT)
    code, printed = run(tmp_path / "cut.toml", built / "planted-bug.toml", tmp_path), capsys.readouterr().out
    assert code == 1 or (code == 2 and "no idle CPU" in printed)
    assert "is absent from the final reads" in printed  # a lost write, or on a busy machine one that may be late
