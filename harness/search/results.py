"""What a search has found, for each campaign and in all: which failures are the same, and the exit code."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import TypeVar

import msgspec

from harness.explain.schedule import targets
from harness.fit.fit import SIMULATOR, Where, situations_for
from harness.plan.campaign import Campaign
from harness.search.coverage import NOT_STARTED as NOT_STARTED
from harness.search.coverage import Coverage
from harness.search.seed import IDLE, SeedResult, Try
from harness.support.errors import EXIT_BAD_INPUT, EXIT_INTERRUPTED, EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID

T = TypeVar("T")
SEEDS_SHOWN = 10
SEEDS_TO_REACH = 100
"""A sweep with fewer seeds need not reach the situations that its campaign requires."""


class SweepResult(msgspec.Struct):
    """The runs of one campaign, and a line of `sweep --json`.  If nothing could run, `lacking` has the reasons."""

    campaign: str
    shows: str
    seeds: int
    virtual_s: float
    wall_s: float
    unexpected: list[SeedResult]
    lacking: list[str] = []
    unstored: str | None = None
    smallest: list[str] = []
    """The smallest schedule of `shown` in words, and the command that repeats it."""
    situations: dict[str, int] = {}
    """For each situation that the campaign requires, the number of seeds that reached it."""
    fitted: tuple[str, ...] = ()
    """How the first seed was fitted to the subject and the backend."""
    retried: list[Try] = []
    skipped: dict[int, str] = {}
    """The seeds that have drawn a plan that cannot run here, with the reason."""
    error: list[str] = []
    """Why a seed could not run, which ended this campaign: for example, its nodes did not start."""

    @property
    def unreached(self) -> list[str]:
        return unreached(self.campaign, self.seeds, self.situations)

    @property
    def shown(self) -> SeedResult | None:
        """The unexpected run that is explained: the first with an anomaly, or else the first."""
        return min(self.unexpected, key=lambda run: not run.anomalies, default=None)

    def lines(self, *, verbose: bool = False, explained: bool = True) -> list[str]:
        """Return one line, the unexpected seeds, and if `explained` one of them in detail.  `verbose` has all."""
        if self.lacking:
            return [f"{self.campaign}: skipped: {'; '.join(self.lacking)}"]
        head = f"{self.campaign}: {self.seeds} seeds, {len(self.unexpected)} not as expected"
        head += f", {self.virtual_s / 3600:.2f} virtual hours in {self.wall_s:.0f} s of work"
        if self.error:
            head += "; then a seed could not run" if self.seeds else "; it could not run"
        if self.situations:
            head += f"; {reached_line(self.situations)}"
        if self.skipped:
            head += f"; {len(self.skipped)} seeds skipped: {next(iter(self.skipped.values()))}"
        if verbose and self.fitted and not self.unexpected:  # a failure lists its own
            head += f"; fitted: {'; '.join(self.fitted)}"
        shown = self.shown if explained else None
        if verbose:
            lines = [line for run in self.unexpected for line in run.lines]
        else:
            lines = [*(shown.summary or shown.lines if shown else [])]
            lines += _seed_lines((run for run in self.unexpected if run is not shown), "also " if shown else "")
        lines += [*self.error, *self.unreached, *(earlier.line() for earlier in self.retried)]
        lines += [] if self.unstored is None else [f"not stored: {self.unstored}"]
        return [head, *(f"  {line}" for line in (*lines, *self.smallest))]


@dataclass
class Swept:
    """The totals of a search.

    `failed` counts the unexpected verdicts, `skipped` the seeds whose plan cannot run here, `not_run` the campaigns
    whose turn did not come, and `repeated` the batches whose worker died.  `lost` names the work without a result, and
    `abandoned` the batches that outlasted the grace.  `errors` says why campaigns could not run.

    A timed sweep also has fingerprints: `failures` has the campaign and backend that first showed each, and `kept` its
    stored run.  `unshrunk` names the failed runs without a fingerprint, and `kept_whole` has their directories.
    """

    begun: float = 0.0
    ended: float = 0.0
    seeds: int = 0
    virtual_s: float = 0.0
    last_seed: int = 0
    failures: dict[str, tuple[str, str]] = field(default_factory=dict)
    unshrunk: list[str] = field(default_factory=list)
    lost: list[str] = field(default_factory=list)
    unreached: list[str] = field(default_factory=list)
    situations: Counter[str] = field(default_factory=Counter)
    campaigns: int = 0
    not_run: int = 0
    unstored: str | None = None
    interrupted: bool = False
    coverage: Coverage = field(default_factory=Coverage)
    failed: Counter[str] = field(default_factory=Counter)
    skipped: int = 0
    idle: int = 0
    """The seeds of swarms under which too few operations succeeded."""
    faults: int = 0
    repeated: int = 0
    at_once: int = 0
    """The greatest number of real clusters that shared a machine."""
    kept: dict[str, str] = field(default_factory=dict)
    kept_whole: dict[str, str] = field(default_factory=dict)
    abandoned: list[str] = field(default_factory=list)
    errors: dict[str, list[str]] = field(default_factory=dict)

    @property
    def passed(self) -> int:
        return self.seeds - self.failed.total()

    @property
    def exit_code(self) -> int:
        """The exit code of every command that searches.  A failure that was found outranks a problem of the search."""
        if self.interrupted:
            return EXIT_INTERRUPTED
        if self.failed.keys() - {"unknown"} or self.unreached:
            return EXIT_INVALID
        if self.errors and not self.lost:
            return EXIT_BAD_INPUT
        if self.failed or self.unshrunk or self.lost or not self.seeds or self.untested:
            return EXIT_UNKNOWN
        return EXIT_VALID if self.unstored is None else EXIT_BAD_INPUT

    @property
    def untested(self) -> list[str]:
        """Why runs that passed show nothing."""
        reasons = (
            ["no fault took effect in any run"] if self.faults and not (self.coverage.kinds or self.failed) else []
        )
        if self.idle > self.seeds:
            reasons.append("most runs got too little done; `knhk check-subject` measures the subject's round_s")
        return reasons

    @property
    def rate(self) -> float:
        """Seeds per second."""
        return self.seeds / max((self.ended or time.monotonic()) - self.begun, 0.001)

    def state(self) -> str:
        line = f"seeds: {self.seeds}, {self.rate:.2g} per second; virtual hours: {self.virtual_s / 3600:.1f}"
        if self.failed and not self.failures:
            return f"{line}; not as expected: {self.failed.total()}"
        return f"{line}; distinct failures: {len(self.failures)}"

    def lines(self) -> list[str]:
        lines = [self.state(), *(f"failed, but not shrunk to the end: {one}" for one in self.unshrunk)]
        lines += [f"abandoned, because the time was over: {one}" for one in self.abandoned]
        if self.at_once > 1:
            lines.append(f"clusters at once on one machine: up to {self.at_once}")
        if self.not_run:
            lines.append(f"campaigns for which the time was too short: {self.not_run}")
        if self.skipped:
            lines.append(f"seeds skipped, because their plan cannot run here: {self.skipped}")
        if self.idle:
            lines.append(f"seeds skipped, because {IDLE}: {self.idle}")
        if self.repeated:
            lines.append(f"batches repeated, because their worker died: {self.repeated}")
        if self.situations:
            lines.append(reached_line(self.situations))
        return [*lines, *self.unreached, *self.untested]


def failure_of(run: SeedResult) -> str:
    """Return the verdict, the main anomaly, and the cause of a crash.  Runs that agree in these are one failure."""
    return ", ".join([run.validity, *targets(run.anomalies)[:1], *run.causes[:1]])


def distinct(failed: Iterable[tuple[T, SeedResult]]) -> list[list[tuple[T, SeedResult]]]:
    """Group the runs of several campaigns by their failure.  A run without an anomaly has its own reason, and group."""
    groups: dict[object, list[tuple[T, SeedResult]]] = {}
    for number, (campaign, run) in enumerate(failed):
        groups.setdefault(failure_of(run) if run.anomalies else number, []).append((campaign, run))
    return list(groups.values())


def _seed_lines(results: Iterable[SeedResult], prefix: str) -> Iterator[str]:
    groups: dict[str, list[str]] = {}
    for result in results:
        groups.setdefault(failure_of(result), []).append(str(result.seed))
    for failure, seeds in groups.items():
        more = f" and {len(seeds) - SEEDS_SHOWN} more" if len(seeds) > SEEDS_SHOWN else ""
        yield f"{prefix}seed{'s' if seeds[1:] else ''} {', '.join(seeds[:SEEDS_SHOWN])}{more}: {failure}"


def count_situations(campaign: Campaign, results: Iterable[SeedResult], where: Where = SIMULATOR) -> dict[str, int]:
    """Return how many of the results reached each situation that the campaign requires."""
    reached = Counter(name for one in results for name in one.situations)
    return {name: reached[name] for name in situations_for(campaign, where)}


def reached_line(situations: dict[str, int]) -> str:
    return "seeds that reached a rare situation: " + ", ".join(f"{name} {count}" for name, count in situations.items())


def unreached(campaign: str, seeds: int, situations: dict[str, int]) -> list[str]:
    """Return one line with the situations that no seed reached.  Nothing with fewer than SEEDS_TO_REACH seeds."""
    missing = [name for name, count in situations.items() if not count]
    return (
        [f"{campaign}: {seeds} seeds never reached {', '.join(missing)}"] if missing and seeds >= SEEDS_TO_REACH else []
    )
