"""The whole test of a type.  Its three parts go from few steps to many, so that a simple bug is found at once.

    short.py   all runs of two replicas with a few steps
    drawn.py   one run for each example of Hypothesis, which draws each step and shrinks a failure
    swarm.py   one batch of long runs for each example of Hypothesis, which draws the batch's seed

So the settings and profiles of Hypothesis decide how much is tried, and whether each test tries the same.  Its database
keeps a failed example, which the next test tries first.

Each kind of run is there for a kind of bug.  Short runs find most mistakes in a merge.  Drawn runs have late and
repeated messages, and restarts.  Mixed runs find rare orders among many replicas.  Bursts find small counters, windows
of recent ids, and tombstones that are collected too early.  Runs of a lone replica find wrong edits and undos.  New
readers that hear a few updates in any order find updates that are kept back for good.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from hypothesis import Phase, given, settings
from hypothesis import strategies as st
from hypothesis.errors import Flaky

from checkers.laws.dice import Dice
from checkers.laws.drawn import STATES_JOINED, DrawnRun, drawn_runs, play
from checkers.laws.errors import LawBroken, Untested
from checkers.laws.judge import Meaning
from checkers.laws.mesh import has_meaning
from checkers.laws.replica import Replica
from checkers.laws.search import REPLICAS, STEPS, Search, check_class, options_of
from checkers.laws.short import SHORT_RUNS_MAX, SHORT_STEPS, try_short_runs
from checkers.laws.shrink import shrink
from checkers.laws.swarm import batch
from checkers.types.update import MeaningOf

__all__ = ["SHORT_RUNS_MAX", "SHORT_STEPS", "STATES_JOINED", "laws", "run_search", "short_runs"]
__tracebackhide__ = True  # pytest shows the script of a run, and not this module
DRAWN_UNTIL = 0.3
"""The share of the time after which the long runs begin in any case."""


def laws(
    kind: type[Replica],
    *,
    meaning: Meaning | MeaningOf | None = None,
    replicas: int = REPLICAS,
    steps: int = STEPS,
    **how: Any,
) -> Callable[[], None]:
    """Return a test like that of `knhk.laws`, but without a clock: it has no limit of time, and prints nothing."""
    check_class(kind)
    options = options_of(meaning, replicas, steps, how)

    def test() -> None:
        run_search(Search(kind, options))

    test.__doc__ = f"The laws of {kind.__name__}."
    return test


def short_runs(kind: type[Replica]) -> int:
    """Try only the short runs.  Returns their number."""
    return try_short_runs(Search(kind, options_of(None, REPLICAS, STEPS, {})))


def run_search(search: Search) -> None:
    """Raise LawBroken with a short script, or Untested.  Otherwise `search.tally` says what has held."""
    check_class(search.kind)
    try:
        try_short_runs(search)
        _try_drawn_runs(search)
        _try_long_runs(search)
    except LawBroken as error:
        broken = error
    else:
        search.tally.require_evidence(
            search.kind.__name__, has_meaning=has_meaning(search.kind, search.options.meaning)
        )
        return
    raise shrink(search, broken)  # outside `except`, so that pytest does not show the long script, too


def _try_drawn_runs(search: Search) -> None:
    options = search.options

    def example(run: DrawnRun) -> None:
        if not search.has_used(DRAWN_UNTIL):
            with search.run(run.size) as mesh:
                play(mesh, run)

    runs = drawn_runs(options.replicas, options.steps)
    _for_all(runs, example, options.hypothesis, f"drawn_runs_of_{search.kind.__name__}")


def _try_long_runs(search: Search) -> None:
    chosen = search.options.hypothesis
    examples = 0

    def example(seed: int) -> None:
        nonlocal examples
        examples += 1
        share = examples / chosen.max_examples
        dice = Dice(seed)
        while not search.has_used(1.0):
            for run in batch(search, dice, search.batches + 1):
                run()
                done = search.share_of_time() if search.clock.use_all else max(share, search.share_of_time())
                search.clock.show(done, f"{search.tally.runs:,} runs")
                if search.has_used(1.0):
                    return
            search.batches += 1
            if not search.clock.use_all or search.share_of_time() >= share:
                return

    phases = [phase for phase in chosen.phases if phase is not Phase.shrink]  # a smaller seed gives no simpler run
    seeds = st.binary(min_size=8, max_size=8).map(int.from_bytes)
    _for_all(seeds, example, settings(chosen, phases=phases), f"long_runs_of_{search.kind.__name__}")


def _for_all(strategy: st.SearchStrategy[Any], example: Callable[[Any], None], chosen: settings, name: str) -> None:
    """Let Hypothesis call `example`.  Raise its simplest failure, also if that failure did not come again.

    Without shrinking, that is the first failure.  A later one may only follow from it: after a panic, a library often
    fails in any call.
    """
    broken: LawBroken | None = None
    untested: Untested | None = None

    def test(drawn: Any) -> None:
        nonlocal broken, untested
        if untested is not None:
            return  # Hypothesis would repeat and shrink this error, and each try may wait for a program that hangs
        try:
            example(drawn)
        except Untested as error:
            untested = error
        except LawBroken as error:
            if broken is None or Phase.shrink in chosen.phases:
                broken = error
            raise AssertionError from None  # Hypothesis would add its draws to our error, and they explain nothing

    test.__name__ = name  # the database of Hypothesis keeps the examples of each name apart
    try:
        chosen(given(strategy)(test))()
    except (AssertionError, Flaky):
        if broken is None:
            raise
    if failure := broken or untested:
        raise failure
