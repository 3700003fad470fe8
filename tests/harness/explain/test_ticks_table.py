"""The table of ticks on the terminal."""

import io

import pytest
from rich.console import Console

from harness.explain.ticks_table import ticks_table
from tests.checkers.cost.test_ticks import Mesh


def printed(mesh, *, bars=False):
    console = Console(file=io.StringIO(), width=200)
    console.print(ticks_table(mesh.judge().figures, bars=bars))
    return console.file.getvalue()


@pytest.mark.parametrize(("ticks", "verdict", "bar"), [(665, "valid", "██████  "), (2660, "invalid", "█" * 12)])
def test_a_row_has_its_figures_its_budgets_and_its_verdict(ticks, verdict, bar):
    mesh = Mesh()
    mesh.work(ticks=ticks)
    mesh.look(5)
    (line,) = [line for line in printed(mesh, bars=True).splitlines() if line.startswith("merge")]
    cells = line.split()
    assert cells[:3] == ["merge", "quiet", "200"] and "1,330" in cells and verdict in cells and bar in line
    assert "█" not in printed(mesh)


def test_a_phase_of_a_foreign_name_without_a_budget_is_shown_and_not_judged():
    mesh = Mesh()
    mesh.work()
    mesh.work("[red]\x1b[2Jcompact")
    mesh.look(5)
    (line,) = [line for line in printed(mesh).splitlines() if "compact" in line]
    assert line.startswith("[red]\\x1b[2J") and line.split()[-1] == "-"
