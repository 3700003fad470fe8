"""A store that takes no more costs no verdict: the run is judged from memory, printed, and a line says what lacks."""

import shutil
from pathlib import Path

import pytest

from harness.cli.parser import main
from harness.plan.bundled import bundled
from harness.run.records.store import RunDirectory
from harness.support.errors import EXIT_BAD_INPUT, EXIT_INVALID

HALVES = bundled()["halves"]
WRONG = '\n[expect]\nvalidity = "invalid"\nanomalies = ["diverged"]\n'
FULL = Path("/dev/full")


@pytest.fixture
def vanishing(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each run's directory is gone before anything is written to it."""
    monkeypatch.setattr(RunDirectory, "write_plan", lambda self, plan: shutil.rmtree(self.path))


def test_a_run_that_cannot_be_stored_prints_its_verdict(vanishing, tmp_path: Path, capsys) -> None:
    assert main(["run", str(HALVES), "--store", str(tmp_path / "s")]) == EXIT_BAD_INPUT
    printed = capsys.readouterr()
    assert "halves seed 0: valid (as expected)" in printed.out and "verdict: valid" in printed.out
    assert printed.err.startswith("not stored: ") and printed.err.count("\n") == 1


@pytest.mark.skipif(not FULL.exists(), reason="there is no /dev/full here")
def test_a_store_that_fills_up_leaves_a_run_that_is_judged_from_memory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys
) -> None:
    monkeypatch.setattr(RunDirectory, "open_history", lambda self: FULL.open("w", buffering=1 << 16))
    assert main(["run", str(HALVES), "--store", str(tmp_path / "s")]) == EXIT_BAD_INPUT
    printed = capsys.readouterr()
    assert "halves seed 0: valid (as expected)" in printed.out
    assert printed.err.endswith("history.jsonl: cannot be written: No space left on device\n")


@pytest.mark.parametrize("how", ["no store", "gone"])
def test_a_sweep_that_cannot_be_stored_tells_its_verdicts(how: str, tmp_path: Path, request, capsys) -> None:
    store = tmp_path / "s"
    if how == "gone":
        request.getfixturevalue("vanishing")
    else:
        store.write_text("a file")
    (tmp_path / "wrong.toml").write_text(HALVES.read_text() + WRONG)
    assert main(["sweep", str(tmp_path / "wrong.toml"), "--seeds", "0", "--store", str(store)]) == EXIT_INVALID
    printed = capsys.readouterr().out
    assert "halves seed 0: valid (expected invalid" in printed and "  not stored: " in printed
