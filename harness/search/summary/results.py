"""What a search has found, for each campaign and in all: its figures, and which failures are the same."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import TypeVar

import msgspec

from harness.fit.fit import SIMULATOR, RunTarget
from harness.fit.runnable.obstacles import situations_for
from harness.outcome.conclusion import SEEDS_TO_REACH as SEEDS_TO_REACH
from harness.outcome.conclusion import conclude
from harness.outcome.conclusion import unreached as unreached
from harness.outcome.extent import Extent
from harness.outcome.ledger import Ledger
from harness.outcome.seed_result import SeedResult, Try
from harness.plan.campaign import Campaign
from harness.search.summary.coverage import NOT_STARTED as NOT_STARTED
from harness.search.summary.coverage import Coverage

T = TypeVar("T")
SEEDS_SHOWN = 10
ALSO_IN = "; another one in "
"""Follows a fingerprint that two distinct failures have.  The run of the second comes after it."""
NO_RUN_ENDED = (
    "no run has ended in the time; a longer --for gives a first verdict. "
    "So does `knhk run CAMPAIGN`, which has no such limit, and also shows whether a node hangs"
)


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
    def has_failure(self) -> bool:
        return any(run.validity != "unknown" for run in self.unexpected)

    @property
    def shown(self) -> SeedResult | None:
        """The unexpected run that is explained: the first with an anomaly, and an unknown one only if all are."""
        return min(self.unexpected, key=lambda run: (not run.anomalies, run.validity == "unknown"), default=None)

    def lines(self, *, verbose: bool = False, explained: bool = True) -> list[str]:
        """Return one line, the unexpected seeds, and if `explained` one of them in detail.  `verbose` has all."""
        if self.lacking:
            return [f"{self.campaign}: skipped: {'; '.join(self.lacking)}"]
        if verbose:
            details = [line for run in self.unexpected for line in run.lines]
        elif explained and (shown := self.shown):
            others = [run for run in self.unexpected if run is not shown]
            details = [*(shown.summary or shown.lines), *_seed_lines(others, prefix="also ")]
        else:
            details = [*_seed_lines(self.unexpected, prefix="")]
        details += [*self.error, *self.unreached, *(earlier.line() for earlier in self.retried)]
        if self.unstored is not None:
            details.append(f"not stored: {self.unstored}")
        details += self.smallest
        return [self._headline(verbose=verbose), *(f"  {line}" for line in details)]

    def _headline(self, *, verbose: bool) -> str:
        line = f"{self.campaign}: {self.seeds} seeds, {len(self.unexpected)} not as expected"
        line += f", {self.virtual_s / 3600:.2f} virtual hours in {self.wall_s:.0f} s of work"
        if self.error:
            line += "; then a seed could not run" if self.seeds else "; it could not run"
        if self.situations:
            line += f"; {reached_line(self.situations)}"
        if self.skipped:
            first_reason = next(iter(self.skipped.values()))
            line += f"; {len(self.skipped)} seeds skipped: {first_reason}"
        if verbose and self.fitted and not self.unexpected:  # a failure lists its own
            line += f"; fitted: {'; '.join(self.fitted)}"
        return line


@dataclass
class SweepTotals:
    """The figures of a search.  `ledger` has its outcomes, which alone decide the result.

    The properties are views of the ledger.  `repeated` counts the batches whose worker died.  `abandoned` names the
    batches that outlasted the grace.

    A timed sweep also has fingerprints: `failures` has the campaign and backend that first showed each, and `kept` its
    stored run.  `unshrunk` names the first run of each anomaly that has no fingerprint yet, and `kept_whole` has their
    directories.
    """

    ledger: Ledger = field(default_factory=Ledger)
    begun: float = 0.0
    ended: float = 0.0
    spent_before_s: float = 0.0
    """The part of `--for` that went to the known failures and to runs on another backend, before `begun`."""
    virtual_s: float = 0.0
    last_seed: int = 0
    next_listed_seeds: dict[str, int] = field(default_factory=dict)
    """By backend, where a later sweep goes on in the list of partial faults.  `last_seed` is of the other campaigns."""
    failures: dict[str, tuple[str, str]] = field(default_factory=dict)
    unshrunk: list[str] = field(default_factory=list)
    coverage: Coverage = field(default_factory=Coverage)
    retried_batches: int = 0
    max_clusters: int = 0
    """The greatest number of real clusters that shared a machine."""
    kept: dict[str, str] = field(default_factory=dict)
    kept_whole: dict[str, str] = field(default_factory=dict)
    not_compared: dict[str, str] = field(default_factory=dict)
    """The other failed runs that may be further bugs, each with its directory."""
    beyond_limit: int = 0
    """The failed runs that were neither compared nor stored."""
    known: list[str] = field(default_factory=list)
    """Lines about the failures that were known before the sweep."""
    returned: list[str] = field(default_factory=list)
    """The directories of the runs in which a bug of the corpus has shown."""
    abandoned: list[str] = field(default_factory=list)
    unfinished: list[str] = field(default_factory=list)
    """Lines that say how far the interrupted runs came, and where their logs are."""
    opening_left: dict[str, float] = field(default_factory=dict)
    """The campaigns of a timed sweep's opening that had no run, each with the seconds that it would take."""
    opening_spent_s: float = 0.0
    """The time that the other campaigns of the opening took."""
    opening_ended_s: float | None = None
    """When the last run of the opening ended, counted from `begun`."""
    only_unknown: set[str] = field(default_factory=set)
    """The fingerprints in `failures` that are those of unknown runs.  The summary does not call them failures."""
    not_started: list[str] = field(default_factory=list)
    """The seeds that were left out because their nodes did not start, each with the reason."""
    real_runs: int = 0
    full_runs: int = 0
    """The runs on real nodes, and those of them in which outside load filled the machine."""
    unshrunk_anomalies: dict[str, str] = field(default_factory=dict)
    """The main anomaly of each invalid run in `unshrunk`.  No other failure has it, so each is a distinct one."""
    extent: Extent = field(default_factory=Extent)
    """The most that any valid run has had."""
    reached: Counter[str] = field(default_factory=Counter)
    """How many runs have reached each rare situation."""
    runs_asked: int | None = None
    """The number of `--runs`."""
    why_abandoned: str = "the time was over"
    refused_workers: list[str] = field(default_factory=list)
    """A line for each Dask worker that was not used."""

    @property
    def exit_code(self) -> int:
        return conclude(self.ledger).exit_code

    @property
    def seeds(self) -> int:
        return self.ledger.runs

    @property
    def passed(self) -> int:
        return self.seeds - self.failed.total() - self.ledger.accepted_runs

    @property
    def failed(self) -> Counter[str]:
        """The unexpected verdicts.  A valid run whose campaign expects an anomaly counts as "invalid"."""
        return +Counter(invalid=self.ledger.failed_runs, unknown=self.ledger.unknown_runs)

    @property
    def has_failure(self) -> bool:
        return self.ledger.failed_runs > 0

    @property
    def faults(self) -> int:
        """The runs that had faults."""
        return sum(tally.with_faults for tally in self.ledger.campaigns.values())

    @property
    def idle(self) -> int:
        return self.ledger.left_out["too-few-answers"]

    @property
    def skipped(self) -> int:
        """The other seeds that were left out, although they neither lacked time nor failed to start."""
        left_out = self.ledger.left_out
        return left_out.total() - self.idle - left_out["not-started"] - left_out["time-over"]

    @property
    def lost(self) -> list[str]:
        return self.ledger.lost

    @property
    def errors(self) -> dict[str, list[str]]:
        return self.ledger.errors

    @property
    def unstored(self) -> str | None:
        return self.ledger.unstored

    @property
    def interrupted(self) -> bool:
        return self.ledger.interrupted

    @property
    def stopped(self) -> str | None:
        return self.ledger.stopped

    @property
    def must_test_claims(self) -> bool:
        return self.ledger.must_test_claims

    @property
    def unreached(self) -> list[str]:
        return [reason.words for reason in conclude(self.ledger).reasons if reason.topic == "situation"]

    @property
    def situations(self) -> Counter[str]:
        """The runs of any campaign that have reached each situation which some campaign requires."""
        reached: Counter[str] = Counter()
        for tally in self.ledger.campaigns.values():
            reached.update(tally.situations)
        return Counter({name: max(runs, self.reached[name]) for name, runs in reached.items()})

    @property
    def campaigns(self) -> int:
        """The campaigns that can run here."""
        return sum(not tally.obstacle or tally.judged > 0 for tally in self.ledger.campaigns.values())

    @property
    def without_run(self) -> list[str]:
        return self.ledger.unstarted_campaigns

    @property
    def not_run(self) -> int:
        return len(self.without_run)

    @property
    def distinct_failures(self) -> int:
        return len(self.failures.keys() - self.only_unknown) + len(self.unshrunk_anomalies)

    @property
    def rate(self) -> float:
        """Seeds per second."""
        return self.seeds / max((self.ended or time.monotonic()) - self.begun, 0.001)

    def state(self) -> str:
        line = f"seeds: {self.seeds}, {self.rate:.2g} per second; virtual hours: {self.virtual_s / 3600:.1f}"
        if self.failed and not self.failures:
            return f"{line}; not as expected: {self.failed.total()}"
        line += f"; distinct failures: {self.distinct_failures}"
        if self.ledger.unknown_runs:
            line += f"; unknown runs: {self.ledger.unknown_runs}"
        return line

    def progress(self) -> str:
        """Return the state of a search that goes on, in words that nobody takes for its summary."""
        after = f"still running after {time.monotonic() - self.begun:.0f} s"
        if not self.seeds:
            return f"{after}; no run has ended yet"
        ledger = self.ledger
        return f"{after}; runs so far: {ledger.runs}, failed: {ledger.failed_runs}, unknown: {ledger.unknown_runs}"


def failure_of(run: SeedResult) -> str:
    """Return the verdict, the main anomaly, and the cause of a crash.  Runs that agree in these are one failure."""
    return ", ".join(filter(None, [run.validity, run.main_anomaly, *run.causes[:1]]))


def distinct(failed: Iterable[tuple[T, SeedResult]]) -> list[list[tuple[T, SeedResult]]]:
    """Group the runs of several campaigns by their failure.  A run without an anomaly has its own reason, and group."""
    groups: dict[object, list[tuple[T, SeedResult]]] = {}
    for number, (campaign, run) in enumerate(failed):
        key = failure_of(run) if run.anomalies else number
        groups.setdefault(key, []).append((campaign, run))
    return list(groups.values())


def _seed_lines(results: Iterable[SeedResult], prefix: str) -> Iterator[str]:
    groups: dict[str, list[str]] = {}
    for result in results:
        groups.setdefault(failure_of(result), []).append(str(result.seed))
    for failure, seeds in groups.items():
        noun = "seed" if len(seeds) == 1 else "seeds"
        listed = ", ".join(seeds[:SEEDS_SHOWN])
        if len(seeds) > SEEDS_SHOWN:
            listed += f" and {len(seeds) - SEEDS_SHOWN} more"
        yield f"{prefix}{noun} {listed}: {failure}"


def count_situations(campaign: Campaign, results: Iterable[SeedResult], where: RunTarget = SIMULATOR) -> dict[str, int]:
    """Return how many of the results reached each situation that the campaign requires."""
    reached = Counter(name for result in results for name in result.situations)
    return {name: reached[name] for name in situations_for(campaign, where)}


def reached_line(situations: dict[str, int]) -> str:
    return "seeds that reached a rare situation: " + ", ".join(f"{name} {count}" for name, count in situations.items())
