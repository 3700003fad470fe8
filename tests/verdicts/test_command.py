"""The order in which `make verdicts` sweeps its cells, and reports them."""

from pathlib import Path

from tests.waiting import wait_for
from verdicts import command
from verdicts.cell import Cell

SHORT = Cell("single", "gset")
LONG = Cell("single", "gset", variation="large-campaigns")
RELEASE = Path("release")


def name_of(cell, patience):
    return cell.name


def name_after_release(cell, patience):
    """The long cell ends only when the file `RELEASE` exists."""
    if cell == LONG:
        wait_for(RELEASE.exists)
    return cell.name


def test_the_cell_with_the_most_runs_begins_first(monkeypatch):
    monkeypatch.setattr(command, "score", name_of)
    assert list(command.scores_of([SHORT, LONG], jobs=1, patience=1)) == [LONG.name, SHORT.name]


def test_a_long_cell_does_not_hold_back_the_results_of_other_cells(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(command, "score", name_after_release)
    results = command.scores_of([LONG, SHORT], jobs=2, patience=1)
    assert next(results) == SHORT.name
    RELEASE.touch()
    assert list(results) == [LONG.name]
