"""`knhk.laws`: gives the search of `checkers.laws` a clock, shows its progress, and says what has held."""

from __future__ import annotations

import time
import warnings
from collections.abc import Callable, Sequence
from math import ceil, inf
from os import PathLike
from typing import Any

from checkers.laws.coverage import coverage
from checkers.laws.judge import Meaning
from checkers.laws.replica import Replica
from checkers.laws.runs import run_search
from checkers.laws.search import REPLICAS, STEPS, Clock, Options, Search, check_class, options_of
from checkers.types.update import MeaningOf
from harness.api.law_program import Command, Program, Running, folder_of_caller
from harness.support.output import say
from harness.support.progress import state_of

__tracebackhide__ = True  # pytest shows the script of a run, and not this module
LIMIT_S = 600.0
LIMIT_S_PER_EXAMPLE = 6.0
"""Without `seconds`, a search makes a fixed number of runs.  The greater of these two limits only ends the search of a
type that nearly hangs, and with a warning."""
ENOUGH_RUNS = 0.25
"""A search whose `seconds` allow a smaller share of its long runs ends with a warning."""
PROGRESS_EVERY_S = 10.0


def laws(
    kind: type[Replica] | Command | Program,
    *,
    meaning: Meaning | MeaningOf | None = None,
    seconds: float | None = None,
    replicas: int = REPLICAS,
    steps: int = STEPS,
    **how: Any,
) -> Callable[[], None]:
    """Return a test for pytest that checks whether a data type converges: `test_cart = laws(Cart)`.

    In place of a class, `kind` may be the command of a program that speaks JSON lines (docs/reference/crdt-laws.md).

    `meaning` replaces the meaning of the class.  With `seconds`, the test searches for that long.  `replicas` and
    `steps` are the size of a usual run.  Other arguments are settings of Hypothesis, such as `max_examples=1000`.
    """
    if seconds is not None and not (isinstance(seconds, int | float) and 0 < seconds < inf):
        raise ValueError(f"seconds is {seconds!r}; it must be a number above 0")
    options = options_of(meaning, replicas, steps, how)
    if isinstance(kind, Program):
        return _program_test(kind, options, seconds)
    if isinstance(kind, PathLike | Sequence):
        return _program_test(Program(kind), options, seconds)
    check_class(kind)

    def test() -> None:
        _test(kind, options, seconds)

    test.__doc__ = f"The laws of {kind.__name__}."
    return test


def _program_test(program: Program, options: Options, seconds: float | None) -> Callable[[], None]:
    folder = folder_of_caller()

    def test() -> None:
        with Running(program, options.meaning, folder) as kind:
            _test(kind, options, seconds)

    test.__doc__ = f"The laws of `{program.command}`."
    return test


def _test(kind: type[Replica], options: Options, seconds: float | None) -> None:
    limit_s = seconds or max(LIMIT_S, LIMIT_S_PER_EXAMPLE * options.hypothesis.max_examples)
    begun = time.monotonic()
    with state_of(f"the laws of {kind.__name__}", every_s=PROGRESS_EVERY_S) as show:
        clock = Clock(lambda: time.monotonic() - begun, limit_s, use_all=seconds is not None, show=show)
        search = Search(kind, options, clock)
        run_search(search)
    took_s = clock.elapsed()
    line = f"{kind.__name__} kept the laws for {took_s:.1f} s, at {search.tally.runs / took_s:,.0f} runs per second: "
    line += str(search.tally)
    say(line, *(f"  {steps}" for steps in coverage(search)))
    share = search.batches / options.hypothesis.max_examples
    if search.was_cut_short and (seconds is None or share < ENOUGH_RUNS):
        too_few_runs = f"{kind.__name__} had time for only {share:.0%} of the usual long runs, in {limit_s:g} s"
        warnings.warn(f"{too_few_runs}; {_advice(share, limit_s)}", stacklevel=1)


def _advice(share: float, limit_s: float) -> str:
    """Say how to end the warning of a search that has made only this share of its long runs."""
    more_time = f"all need about seconds={ceil(limit_s / share)}" if share else "`seconds=` gives it more time"
    return f"{more_time}, and a smaller `max_examples=` plans fewer runs"
