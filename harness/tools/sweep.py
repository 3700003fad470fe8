"""Runs many seeds of one campaign in several processes.  Runs with an unexpected verdict are kept and explained.

The command `sweep`, the pytest items and the search for planted bugs use this module.
"""

from __future__ import annotations

import os
import threading
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor, as_completed
from contextlib import contextmanager
from multiprocessing import active_children
from pathlib import Path

import msgspec

from checkers.verdict import Validity, Verdict
from harness.backends.registry import has_virtual_time
from harness.ending import end_as_interrupted, end_with_parent
from harness.errors import BadInput
from harness.plan.campaign import Campaign, read_campaign
from harness.plan.compiler import compile_campaign
from harness.plan.plan import Plan
from harness.run.execution import Outcome, execute, until_decided
from harness.run.store import Counted, RunDirectory, count_run, remove_run
from harness.run.where import SIMULATOR, Where, needs
from harness.tools.progress import progress
from harness.tools.render import failing_anomalies, outcome_line, verdict_lines
from harness.tools.smallest import smallest_lines

LOWEST_PRIORITY = 19
FIGURES = {
    "convergence": "converged_after_ms",
    "availability": "latency_p99_ms",
    "ticks": "specification_exceeded_by",
}
"""Of these checkers, these figures are shown as trends."""
SEEDS_TO_REACH = 100
"""A sweep with fewer seeds need not reach the situations that its campaign requires."""
_working = threading.Lock()
"""Held while this worker process runs a seed."""
_interrupted: list[int] = []
"""The seed during which this worker process was interrupted."""


class SeedResult(msgspec.Struct, frozen=True):
    """The result of one seed.  `lines` explains an unexpected verdict.  `kept` is the directory of the stored run."""

    seed: int
    validity: Validity
    as_expected: bool
    anomalies: list[str]
    virtual_s: float
    wall_s: float
    lines: list[str]
    kept: str | None = None
    faults: tuple[int, int] = (0, 0)
    """(number of faults that took effect, number of all faults)."""
    unstored: str | None = None
    figures: dict[str, float] = {}
    situations: list[str] = []
    """The situations of `checkers.exposure.situations` that the run reached."""


class SweepResult(msgspec.Struct, frozen=True):
    """The result of several seeds.

    If the backend lacks capabilities, `lacking` names them, and nothing was run.  `unstored` names the first file that
    could not be stored.
    """

    campaign: str
    shows: str
    seeds: int
    virtual_s: float
    wall_s: float
    unexpected: list[SeedResult]
    lacking: list[str] = []
    unstored: str | None = None
    smallest: list[str] = []
    """The smallest schedule for the first of `unexpected` with an anomaly, in words."""
    situations: dict[str, int] = {}
    """For each situation that the campaign requires, the number of seeds that reached it."""

    @property
    def unreached(self) -> list[str]:
        """One line with the required situations that no seed reached.  Nothing with fewer than SEEDS_TO_REACH seeds."""
        return unreached(self.campaign, self.seeds, self.situations)

    def lines(self) -> list[str]:
        """Return the result as text: one line, and the explanation of each unexpected verdict."""
        if self.lacking:
            return [f"{self.campaign}: skipped, not possible on this backend: {', '.join(self.lacking)}"]
        head = f"{self.campaign}: {self.seeds} seeds, {len(self.unexpected)} not as expected"
        head += f", {self.virtual_s / 3600:.2f} virtual hours in {self.wall_s:.0f} s of work"
        if self.situations:
            head += f"; {reached_line(self.situations)}"
        explained = [*self.unreached, *self.smallest, *(line for one in self.unexpected for line in one.lines)]
        lines = [head, *(f"  {line}" for line in explained)]
        return lines if self.unstored is None else [*lines, f"  not stored: {self.unstored}"]


def sweep_campaign(
    path: Path,
    *,
    seeds: Sequence[int],
    jobs: int = 1,
    until_caught: bool = False,
    where: Where = SIMULATOR,
    store: Path | None = None,
    shrink_s: float = 0.0,
) -> SweepResult:
    """Run `seeds` of the campaign at `path`.

    With `until_caught`, stop at the first unexpected verdict that is not unknown.  With `shrink_s`, the first
    unexpected run with an anomaly is explained by its smallest schedule.  The search takes at most so many seconds.  If
    the campaign cannot be compiled, this function raises BadInput before any seed runs.
    """
    campaign = read_campaign(path)
    needed = needs(campaign, where, seed=seeds[0], source=path.name)
    done: list[SeedResult] = []
    if not needed:
        results = _results(campaign, seeds, jobs, where, store)
        for result in progress(results, total=len(seeds), what=campaign.name):
            done.append(result)
            if until_caught and not result.as_expected and result.validity != "unknown":
                break
    unexpected = [one for one in done if not one.as_expected]
    shown = next((one for one in unexpected if one.anomalies), None)
    return SweepResult(
        campaign=campaign.name,
        shows=campaign.shows,
        seeds=len(done),
        virtual_s=sum(one.virtual_s for one in done),
        wall_s=sum(one.wall_s for one in done),
        unexpected=unexpected,
        lacking=needed,
        unstored=next((one.unstored for one in done if one.unstored is not None), None),
        smallest=explain(path, shown, where, shrink_s) if shown is not None and shrink_s else [],
        situations=count_situations(campaign, done) if done else {},
    )


def count_situations(campaign: Campaign, results: Iterable[SeedResult]) -> dict[str, int]:
    """Return how many of the results reached each situation that the campaign requires."""
    reached = Counter(name for one in results for name in one.situations)
    return {name: reached[name] for name in campaign.requires.situations}


def reached_line(situations: dict[str, int]) -> str:
    return "seeds that reached " + ", ".join(f"{name}: {count}" for name, count in situations.items())


def unreached(campaign: str, seeds: int, situations: dict[str, int]) -> list[str]:
    """Return one line with the situations that no seed reached.  Nothing with fewer than SEEDS_TO_REACH seeds."""
    missing = [name for name, count in situations.items() if not count]
    return (
        [f"{campaign}: {seeds} seeds never reached {', '.join(missing)}"] if missing and seeds >= SEEDS_TO_REACH else []
    )


def explain(path: Path, result: SeedResult, where: Where, shrink_s: float) -> list[str]:
    """Search for the smallest schedule that shows an anomaly of `result`.  Return it as lines of text, or no lines."""
    plan = compile_campaign(read_campaign(path), result.seed, source=path.name, transport=where.transport)
    beside = Path(result.kept) if result.kept is not None else None
    return smallest_lines(plan, result.anomalies, where=where, beside=beside, budget_s=shrink_s)


def _results(
    campaign: Campaign, seeds: Sequence[int], jobs: int, where: Where, store: Path | None
) -> Iterator[SeedResult]:
    if jobs == 1:
        for seed in seeds:
            yield run_seed(campaign, seed, where, store)
        return
    count = len(seeds)
    # Real runs take long, so a process gets one at a time.
    chunk = max(1, min(8, count // (4 * jobs))) if has_virtual_time(where.backend) else 1
    with worker_pool(jobs) as pool:
        yield from pool.map(_run_in_pool, [campaign] * count, seeds, [where] * count, [store] * count, chunksize=chunk)


def one_seed_each(
    runs: Sequence[tuple[Path, Where]], *, seed: int, simulated: int, real: int, store: Path | None
) -> Iterator[tuple[int, SeedResult]]:
    """Run each campaign in `runs` once, with the same seed.  Yield (index in `runs`, result) as each run ends.

    At most `simulated` runs in the simulator and `real` runs on real nodes go on at a time.  Simulated runs give way to
    real ones, whose nodes must not be late.
    """
    with worker_pool(real) as ahead, worker_pool(simulated, gives_way=True) as behind:
        begun = {
            (behind if has_virtual_time(where.backend) else ahead).submit(
                _run_in_pool, read_campaign(path), seed, where, store
            ): at
            for at, (path, where) in enumerate(runs)
        }
        for done in as_completed(begun):
            yield begun[done], done.result()


@contextmanager
def worker_pool(jobs: int, *, gives_way: bool = False) -> Iterator[ProcessPoolExecutor]:
    """Yield a pool of `jobs` processes.  If an exception ends the block, the work that still runs is interrupted.

    If the pool `gives_way`, its processes have the lowest priority.
    """
    with ProcessPoolExecutor(max_workers=jobs, initializer=_begin_in_pool, initargs=(gives_way,)) as pool:
        try:
            yield pool
        except BaseException:
            for child in active_children():
                child.terminate()
            pool.shutdown(cancel_futures=True)  # waits until the processes have removed their unfinished runs
            raise


def _begin_in_pool(gives_way: bool) -> None:
    if gives_way:
        os.nice(LOWEST_PRIORITY)
    end_as_interrupted()
    end_with_parent(_working)


def run_batch(
    campaign: Campaign, seeds: Sequence[int], where: Where, store: Path | None, keep_all: bool
) -> list[SeedResult]:
    """Run several seeds, one after the other.  A long sweep calls this function in its worker processes."""
    return [_run_in_pool(campaign, seed, where, store, keep_all) for seed in seeds]


def _run_in_pool(campaign: Campaign, seed: int, where: Where, store: Path | None, keep_all: bool = False) -> SeedResult:
    """Call `run_seed`.  A worker process that was interrupted runs no other seed, even if some are waiting."""
    if _interrupted:
        raise KeyboardInterrupt
    try:
        with _working:
            return run_seed(campaign, seed, where, store, keep_all=keep_all)
    except KeyboardInterrupt:
        _interrupted.append(seed)
        raise


def run_seed(campaign: Campaign, seed: int, where: Where, store: Path | None, *, keep_all: bool = False) -> SeedResult:
    """Run one seed of a campaign.  If there is a `store`, store or count the run there.

    A simulated run is stored only if its verdict is unexpected: it is then run again for this.  Otherwise it is only
    counted.  A real run cannot be repeated, so it is always stored.  With `keep_all`, every run is stored.
    """
    plan = compile_campaign(campaign, seed, source=campaign.name, transport=where.transport)
    repeats = has_virtual_time(where.backend)
    directory: RunDirectory | None = None
    unstored: str | None = None

    def run() -> Outcome:
        nonlocal directory, unstored
        if directory is not None:
            remove_run(directory.path)  # of a run that the machine was too busy for
        directory, unstored = _make_directory(None if repeats and not keep_all else store, plan)
        return execute(plan, backend=where.backend, subject=where.subject, directory=directory)

    try:
        outcome = run() if repeats else until_decided(run)
    except (BadInput, KeyboardInterrupt):  # there is no run: the nodes did not start, or Ctrl-C
        if directory is not None:
            remove_run(directory.path)
        raise
    figures = _figures(outcome.verdict)
    if keep_all:
        pass
    elif not outcome.as_expected and repeats:
        directory, unstored = _make_directory(store, plan)
        if directory is not None:
            execute(plan, backend=where.backend, subject=where.subject, directory=directory)
    elif repeats and store is not None:
        count_run(
            store,
            Counted(
                campaign=plan.campaign,
                backend=where.backend,
                seed=seed,
                virtual_s=outcome.virtual_s,
                wall_s=outcome.wall_s,
                figures=figures,
            ),
        )
    kept = str(directory.path) if directory is not None else None
    return SeedResult(
        seed=seed,
        validity=outcome.verdict.validity,
        as_expected=outcome.as_expected,
        anomalies=failing_anomalies(outcome.verdict),
        virtual_s=outcome.virtual_s,
        wall_s=outcome.wall_s,
        lines=[] if outcome.as_expected else _explain(outcome, kept),
        kept=kept,
        faults=_took_effect(outcome.verdict),
        unstored=directory.unstored if directory is not None else unstored,
        figures=figures,
        situations=_situations(outcome.verdict),
    )


def _situations(verdict: Verdict) -> list[str]:
    return [name for one in verdict.results for name in one.figures.get("situations", [])]


def _figures(verdict: Verdict) -> dict[str, float]:
    found = ((FIGURES[one.checker], one.figures) for one in verdict.results if one.checker in FIGURES)
    return {name: round(figures[name], 3) for name, figures in found if figures.get(name) is not None}


def _took_effect(verdict: Verdict) -> tuple[int, int]:
    """Return (number of faults that took effect, number of all faults), as the checker `exposure` has counted them."""
    bites = [found.figures.get("bites", {}) for found in verdict.results if found.checker == "exposure"]
    counts = list(bites[0].values()) if bites else []
    return sum(count > 0 for count in counts), len(counts)


def _make_directory(store: Path | None, plan: Plan) -> tuple[RunDirectory | None, str | None]:
    """Make the directory for a run.  Return (directory, None), or (None, the reason why it cannot be made).

    Such a problem does not change the verdict.  Without a `store`, return (None, None).
    """
    if store is None:
        return None, None
    try:
        return RunDirectory.in_store(store, plan.campaign, plan.seed), None
    except BadInput as error:
        return None, str(error)


def _explain(outcome: Outcome, kept: str | None) -> list[str]:
    lines = [outcome_line(outcome), *verdict_lines(outcome.verdict)]
    return [*lines, f"run: {kept}"] if kept else lines
