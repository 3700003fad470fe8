"""Prints the results of the checker `ticks` as one table, with bars if the terminal can draw them.

rich is imported when there is a table to print, so that other runs start faster.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from checkers.cost.ticks import NAME, PERCENTILES
from checkers.verdict import Verdict
from harness.support.output import plain, say

if TYPE_CHECKING:
    from rich.table import Table

WIDTH_IN_A_FILE = 160
BAR_WIDTH = 12
COLUMNS = ("phase", "when", "samples", "p50", "p99", "max", "an operation")
BUDGET_WORDS = {"specification": "the specification", "floor": "the floor", "own": "the campaign's own budget"}
FLOOR_NOTES = (
    "The floor is a budget for this machine: a multiple of what a bare signature check or hash took during the run.",
    "A phase within its floor is not much slower than usual. It may still miss the specification.",
)


def print_ticks(verdict: Verdict) -> None:
    """Print the table if `ticks` was among the checkers."""
    for result in verdict.results:
        if result.checker == NAME and result.figures.get("rows"):
            from rich.console import Console

            console = Console(width=None if sys.stdout.isatty() else WIDTH_IN_A_FILE)
            console.print(ticks_table(result.figures, bars=console.is_terminal and console.encoding.startswith("utf")))
            say(*budget_notes(result.figures))


def budget_notes(figures: Mapping[str, Any]) -> list[str]:
    """Return what a reader needs to understand the budgets in the table."""
    notes = ["The budget with * decides the verdict."]
    if any("floor" in row["budgets"] for row in figures["rows"]):
        notes += FLOOR_NOTES
    return notes


def times(factor: float) -> str:
    """Return "1.4 times" or "436 times"."""
    return f"{factor:,.0f} times" if factor >= 10 else f"{factor:.1f} times"


def missed_specification(figures: Mapping[str, Any]) -> str:
    """Return by how much the worst median exceeds the specification, or "" if none does."""
    factors = {row["specification_exceeded_by"] or 0: row["phase"] for row in figures.get("rows", ())}
    worst = max(factors, default=0)
    return f"{factors[worst]} takes {times(worst)} the ticks of the specification" if worst > 1 else ""


def reservation(verdict: Verdict) -> str:
    """Return what must follow the word "valid" if the run has kept its budget, but not the specification."""
    if verdict.validity != "valid":
        return ""
    missed = (missed_specification(result.figures) for result in verdict.results if result.checker == NAME)
    return "".join(f", but {words}" for words in missed if words)


def kept_budget(figures: Mapping[str, Any]) -> str:
    """Return the words for a valid result."""
    is_of_file = figures.get("claimed") and figures["budget"] == "own"
    budget = "the budget in the subject file" if is_of_file else BUDGET_WORDS[figures["budget"]]
    kept = f"each phase stays within {budget}"
    missed = missed_specification(figures)
    return f"{kept}, but {missed}" if missed else kept


def ticks_table(figures: Mapping[str, Any], *, bars: bool) -> Table:
    """Return a table of how long the nodes' work takes, in ticks of 250 ns.  Bars show how much of a budget is used."""
    from rich.bar import Bar
    from rich.table import Table
    from rich.text import Text

    headers, rows = ticks_cells(figures)
    table = Table(box=None, pad_edge=False, title="ticks of 250 ns", title_justify="left")
    for header in headers:
        table.add_column(header, justify="right" if header in headers[2:-1] else "left")
    if bars:
        table.add_column("of the budget*")
    for row, cells in zip(figures["rows"], rows, strict=True):
        bar = [Bar(1, 0, _share(row, figures["budget"]), width=BAR_WIDTH)] if bars else []
        table.add_row(*(Text(plain(cell)) for cell in cells), *bar)
    return table


def ticks_cells(figures: Mapping[str, Any]) -> tuple[list[str], list[list[str]]]:
    """Return the headers and the rows of the table.  A star marks the budget that decides."""
    rows = figures["rows"]
    budgets = [name for name in ("specification", "floor", "own") if any(name in row["budgets"] for row in rows)]
    marked = [f"{name}*" if name == figures["budget"] else name for name in budgets]
    return [*COLUMNS, *marked, "x specification", "verdict"], [
        [
            *(_cell(row.get(name.replace(" ", "_"))) for name in COLUMNS),
            *(_budget(row["budgets"].get(name, {})) for name in budgets),
            _cell(row["specification_exceeded_by"]),
            _verdict(row, figures["budget"]),
        ]
        for row in rows
    ]


def _verdict(row: Mapping[str, Any], decides: str) -> str:
    """A phase that misses the specification is valid only by another budget, so the cell names that budget."""
    if row["verdict"] == "valid" and (row["specification_exceeded_by"] or 0) > 1:
        return f"valid by {decides}"
    return str(row["verdict"] or "-")


def _cell(value: object) -> str:
    if value is None:
        return "-"
    return f"{value:,.0f}" if isinstance(value, int | float) else str(value)


def _budget(allowed: Mapping[str, float]) -> str:
    """Return the budget of the median.  If it has none, return the name and budget of the first percentile with one."""
    if not allowed:
        return "-"
    if "p50" in allowed:
        return _cell(allowed["p50"])
    name = next(one for one in PERCENTILES if one in allowed)
    return f"{name} {_cell(allowed[name])}"


def _share(row: Mapping[str, Any], decides: str) -> float:
    allowed = row["budgets"].get(decides, {}).get("p50")
    return min(1.0, row["p50"] / allowed) if allowed else 0.0
