"""`check-subject`: it finds what is planted, is silent where nothing is wrong, and leaves nothing behind."""

import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from harness.backends.local.leftovers import PREFIX
from harness.cli.parser import main
from harness.diagnose.check_subject import hardships
from harness.diagnose.check_subject.rules import Rule
from tests.faults.relays import needs_toxiproxy

pytestmark = pytest.mark.real_nodes

ROOT = Path(__file__).resolve().parents[3]
NAIVE = ROOT / "docs" / "examples" / "naive-gset" / "subject.toml"
BYPASSING = [ROOT / "tests" / "harness" / "backends" / "bypassing.py", "{config}"]
WRONG = [ROOT / "tests" / "wrong_node.py", "{config}"]

TOGETHER = [
    {
        "any-token": "GET /status with a wrong token: status 200",
        "unknown-state": "GET /status: \"state\" is 'up'",
        "short-texts": "GET /objects/limits-gset?type=gset: lacks ['xxx",
        "500-for-malformed": "POST /operations with a body that is not JSON: status 500",
        "errors-are-texts": "GET /nothing with an unknown route: status 404 with 'there is no such thing here'",
        "one-by-one": "POST /operations with a right and a wrong operation: status 501, and its first operation was",
        "root-of-nothing": 'GET /digest: "root" is the same after a write',
        "forgets": "a restart after SIGKILL: an acknowledged write is missing",
        "always-connected": 'GET /status: "peers" show no partition',
        "exit-1": "SIGTERM: node 0: exit 1 after SIGTERM",
    },
    {
        "first-only": "GET /objects/several?type=gset: lacks ['seven']",
        "ends-at-a-fraction": "node 0: ended by itself: exit 70",
        "tells-no-peer": "GET /objects/{name}: a write on node 0 is not on node 1 after",
    },
    {
        "null-for-empty": 'GET /objects/unwritten: "value" is null',
        "doubles": 'GET /objects/types-gset: "value[1]" is a fraction',
    },
]
"""Bugs that do not hide each other, each with the line that tells of it."""


@pytest.fixture(autouse=True)
def quick(monkeypatch):
    monkeypatch.setattr(hardships, "CUT_S", 1.2)
    monkeypatch.setattr(hardships, "PAUSE_S", 0.1)


def subject(tmp_path, command, *more):
    words = ", ".join(f'"{one}"' for one in (sys.executable, *command, *more))
    file = tmp_path / "subject.toml"
    text = f'name = "wrong"\ncommand = [{words}]\ntypes = ["gset"]\ntransports = ["tcp"]\noffers = ["peers"]\n'
    file.write_text(text)
    return str(file)


def nothing_is_left(pid):
    return not list(Path(tempfile.gettempdir()).glob(f"{PREFIX}{pid}-*"))


@needs_toxiproxy
@pytest.mark.parametrize("bugs", TOGETHER, ids=["first", "second", "third"])
def test_each_planted_violation_is_a_line_with_the_contracts_own(bugs, tmp_path, capsys, monkeypatch):
    if "tells-no-peer" in bugs:  # its writes never arrive; those of the others may be late
        monkeypatch.setattr(hardships, "WAIT_S", 1.5)
    assert main(["check-subject", subject(tmp_path, WRONG, *bugs)]) == 1
    found = [line for line in capsys.readouterr().out.splitlines() if line.startswith("    ")]
    missed = {bug: said for bug, said in bugs.items() if not any(line.strip().startswith(said) for line in found)}
    assert not missed, found
    assert all(", and the contract says: " in line for line in found)
    assert nothing_is_left(os.getpid())


@needs_toxiproxy
def test_a_mesh_that_goes_around_the_relay_is_seen_to(tmp_path, capsys):
    assert main(["check-subject", subject(tmp_path, BYPASSING)]) == 1
    (line,) = [line for line in capsys.readouterr().out.splitlines() if line.startswith("    ")]
    assert "a write crossed while the relay let nothing pass" in line and Rule.PEERS_ONLY in line


@pytest.mark.parametrize("file", [pytest.param([str(NAIVE)], marks=needs_toxiproxy), []], ids=["naive", "reference"])
def test_nothing_is_found_where_nothing_is_wrong(file, capsys):
    assert main(["check-subject", *file]) == 0, capsys.readouterr().out
    assert "no violation" in capsys.readouterr().out


@needs_toxiproxy
def test_a_subject_that_does_not_start(tmp_path, capsys):
    assert main(["check-subject", subject(tmp_path, WRONG, "never-starts")]) == 1
    assert "the dog ate it" in capsys.readouterr().out
    assert main(["check-subject", str(tmp_path / "nothing.toml")]) == 64
    assert main(["check-subject", subject(tmp_path, WRONG), "--transport", "quic"]) == 64
    assert nothing_is_left(os.getpid())


@needs_toxiproxy
def test_an_interrupt_leaves_nothing_behind():
    command = [sys.executable, "-m", "harness", "check-subject", str(NAIVE)]
    with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as running:
        assert running.stdout.readline() == "ok      start\n"
        assert not nothing_is_left(running.pid)
        running.send_signal(signal.SIGTERM)
        _, said = running.communicate(timeout=30)
    assert (running.returncode, said) == (130, "interrupted\n")
    assert nothing_is_left(running.pid)


def test_the_quoted_lines_stand_in_the_contract():
    document = " ".join((ROOT / "docs" / "reference/node-contract.md").read_text().split())
    assert [rule for rule in Rule if rule not in document] == []
