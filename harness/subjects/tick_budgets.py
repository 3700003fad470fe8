"""The table `[ticks]` of a subject's file: the phases of a node's work, and their budgets in ticks of 250 ns."""

from __future__ import annotations

from typing import Any, Literal

from checkers.cost.ticks import SPECIFICATION, Number, Percentile, specified_budget
from harness.support.errors import require

AS_SPECIFIED = "specification"
PHASES_MAX = 50
SAMPLES_MIN = 20
"""Enough for a median.  A subject's rounds may be much rarer than those of the reference mesh."""

TickBudgets = dict[str, Number | Literal["specification"] | dict[Percentile, Number]]
"""A number is the budget of the median."""


def check_tick_budgets(budgets: TickBudgets, source: str) -> None:
    """Raises BadInput."""
    require(len(budgets) <= PHASES_MAX, source, "ticks", f"has more than {PHASES_MAX} phases")
    for phase, budget in budgets.items():
        place = f"ticks.{phase}"
        require(budget != {}, source, place, "names no percentile; write a number, or such as { p50 = 400, p99 = 900 }")
        problem = f"is no phase of the specification, which has {', '.join(SPECIFICATION)}; give it a number of ticks"
        require(budget != AS_SPECIFIED or phase in SPECIFICATION, source, place, problem)


def check_options(budgets: TickBudgets) -> dict[str, Any]:
    """Return the options of the checker `ticks`.  Without any phase, those of the specification are judged."""
    options: dict[str, Any] = {"claimed": True, "samples_min": SAMPLES_MIN}
    if not budgets:
        return options | {"budget": AS_SPECIFIED}
    own = {}
    for phase, budget in budgets.items():
        if isinstance(budget, str):
            own[phase] = specified_budget(phase)
        elif isinstance(budget, dict):
            own[phase] = budget
        else:
            own[phase] = {"p50": budget}
    return options | {"budget": "own", "own": own}
