"""The results of a search: `SweepResult` for one campaign, and `SweepTotals` for all campaigns together.

The search loop fills both while the runs end, and the commands print them afterwards.  Three terms recur:

- A run is *unexpected* if its verdict is not the one that its campaign expects, which is usually "valid".
- A *situation* is a rare state that a checker can detect.  A campaign can require that some seed reaches it.
- A *fingerprint* identifies a failure by its shrunk schedule.  A timed sweep counts its distinct failures by them.
"""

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
"""The maximum number of entries in a printed list of seeds."""
ALSO_IN = "; another one in "
"""Tells two distinct failures with one fingerprint apart.  The second is named FINGERPRINT + ALSO_IN + its run."""
NO_RUN_ENDED = (
    "no run has ended in the time; a longer --for gives a first verdict. "
    "So does `knhk run CAMPAIGN`, which has no such limit, and also shows whether a node hangs"
)


class SweepResult(msgspec.Struct):
    """The results of one campaign.  `sweep --json` prints it as one line."""

    campaign: str
    shows: str
    """The campaign's description."""
    seeds: int
    """The number of runs that have a verdict."""
    virtual_s: float
    wall_s: float
    unexpected: list[SeedResult]
    lacking: list[str] = []
    """Why the whole campaign was skipped.  Empty if a seed has run."""
    unstored: str | None = None
    """The first error in writing to the store."""
    smallest: list[str] = []
    """The lines that describe the shrunk schedule of `shown`, with the command that reproduces it."""
    situations: dict[str, int] = {}
    """For each situation that the campaign requires, the number of seeds that reached it."""
    fitted: tuple[str, ...] = ()
    """How the campaign was adapted to the subject and the backend, in the first seed that needed it."""
    retried: list[Try] = []
    skipped: dict[int, str] = {}
    """The seeds that were skipped, each with the reason."""
    error: list[str] = []
    """The lines of the error that has ended the campaign, for example because its nodes did not start."""

    @property
    def unreached(self) -> list[str]:
        """The messages about required situations that no seed has reached, although there were enough seeds."""
        return unreached(self.campaign, self.seeds, self.situations)

    @property
    def has_failure(self) -> bool:
        return any(run.validity != "unknown" for run in self.unexpected)

    @property
    def shown(self) -> SeedResult | None:
        """The unexpected run to explain in detail: the first with an anomaly, and an unknown one only if all are."""
        return min(self.unexpected, key=lambda run: (not run.anomalies, run.validity == "unknown"), default=None)

    def lines(self, *, verbose: bool = False, explained: bool = True) -> list[str]:
        """Return a headline, and a list of the unexpected seeds.

        With `explained`, one of these runs is described in detail.  With `verbose`, all of them are.
        """
        if self.lacking:
            return [f"{self.campaign}: skipped: {'; '.join(self.lacking)}"]
        if verbose:
            details = [line for run in self.unexpected for line in run.lines]
        elif explained and (shown := self.shown):
            others = [run for run in self.unexpected if run is not shown]
            details = [*(shown.summary or shown.lines), *_seeds_by_failure(others, prefix="also ")]
        else:
            details = [*_seeds_by_failure(self.unexpected, prefix="")]
        details += [*self.error, *self.unreached, *(attempt.line() for attempt in self.retried)]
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
        if verbose and self.fitted and not self.unexpected:  # the lines of an unexpected run already say this
            line += f"; fitted: {'; '.join(self.fitted)}"
        return line


@dataclass
class SweepTotals:
    """The results of a whole search.

    Only the `ledger` decides whether the search has passed, and most properties are views of it.  The other fields are
    for the output.
    """

    ledger: Ledger = field(default_factory=Ledger)
    """The outcome of each seed, added up by campaign and by claim."""
    coverage: Coverage = field(default_factory=Coverage)

    # Time and size
    begun: float = 0.0
    ended: float = 0.0
    """`begun` and `ended` are the monotonic times of the search loop's start and end."""
    spent_before_s: float = 0.0
    """The part of `--for` that was used before `begun`, for known failures and for runs on another backend."""
    runs_asked: int | None = None
    """The value of `--runs`."""
    virtual_s: float = 0.0
    last_seed: int = 0
    """The highest seed that has run, apart from those of the campaign `partial-faults`."""
    next_listed_seeds: dict[str, int] = field(default_factory=dict)
    """By backend, the seed of `partial-faults` at which a later sweep should continue."""
    extent: Extent = field(default_factory=Extent)
    """The maximum of each size, such as the number of nodes, over all valid runs."""
    reached: Counter[str] = field(default_factory=Counter)
    """How many runs have reached each situation."""
    real_runs: int = 0
    """The number of runs on real nodes."""
    full_runs: int = 0
    """How many of the `real_runs` ran while other programs left the machine no idle CPU."""
    max_clusters: int = 0
    """The greatest number of real clusters that shared a machine."""

    # The opening of a timed sweep, which has a short run for each claim
    opening_left: dict[str, float] = field(default_factory=dict)
    """The campaigns of the opening that had no run, each with the seconds that it would take."""
    opening_ended_s: float | None = None
    """When the last run of the opening ended, counted from `begun`."""

    # The failures of a timed sweep
    failures: dict[str, tuple[str, str]] = field(default_factory=dict)
    """By fingerprint, the campaign and the backend that first showed the failure."""
    kept: dict[str, str] = field(default_factory=dict)
    """By fingerprint, the directory of the stored run."""
    only_unknown: set[str] = field(default_factory=set)
    """The fingerprints in `failures` that belong to unknown runs.  The summary does not call them failures."""
    unshrunk: list[str] = field(default_factory=list)
    """The name of the first run of each anomaly that has no fingerprint, because it was not shrunk to the end."""
    kept_whole: dict[str, str] = field(default_factory=dict)
    """The directory of each run in `unshrunk` that was stored."""
    unshrunk_anomalies: dict[str, str] = field(default_factory=dict)
    """The main anomaly of each invalid run in `unshrunk`.  No other failure has it, so each counts as distinct."""
    not_compared: dict[str, str] = field(default_factory=dict)
    """The other failed runs without a fingerprint, each with its directory.  Each may be a further bug."""
    beyond_limit: int = 0
    """The number of failed runs that were neither compared nor stored, because the store has a limit for them."""
    known: list[str] = field(default_factory=list)
    """Lines about the failures that were known before the sweep."""
    returned: list[str] = field(default_factory=list)
    """The directories of the runs that have reproduced a bug of the corpus."""

    # Problems of the search itself
    retried_batches: int = 0
    """The number of jobs that were retried because their worker died."""
    abandoned: list[str] = field(default_factory=list)
    """The names of the batches that had not ended when the search did."""
    why_abandoned: str = "the time was over"
    unfinished: list[str] = field(default_factory=list)
    """Lines that say how far the interrupted runs came, and where their logs are."""
    not_started: list[str] = field(default_factory=list)
    """The seeds that were skipped because their nodes did not start, each with the reason."""
    refused_workers: list[str] = field(default_factory=list)
    """A line for each Dask worker that was not used."""

    @property
    def exit_code(self) -> int:
        return conclude(self.ledger).exit_code

    @property
    def seeds(self) -> int:
        """The number of runs that have a verdict."""
        return self.ledger.runs

    @property
    def passed(self) -> int:
        return self.seeds - self.failed.total() - self.ledger.accepted_runs

    @property
    def failed(self) -> Counter[str]:
        """The number of unexpected runs by verdict.  A valid run that should have failed counts as "invalid"."""
        return +Counter(invalid=self.ledger.failed_runs, unknown=self.ledger.unknown_runs)  # `+` drops zero counts

    @property
    def has_failure(self) -> bool:
        return self.ledger.failed_runs > 0

    @property
    def lost(self) -> list[str]:
        """A message for each piece of work that should have given a verdict, and has not."""
        return self.ledger.lost

    @property
    def errors(self) -> dict[str, list[str]]:
        """The lines of the error, for each campaign that could not run."""
        return self.ledger.errors

    @property
    def unstored(self) -> str | None:
        """The first error in writing to the store."""
        return self.ledger.unstored

    @property
    def interrupted(self) -> bool:
        return self.ledger.interrupted

    @property
    def unreached(self) -> list[str]:
        """The messages about required situations that no seed has reached."""
        return [reason.words for reason in conclude(self.ledger).reasons if reason.topic == "situation"]

    @property
    def situations(self) -> Counter[str]:
        """For each situation that some campaign requires, how many runs of any campaign have reached it."""
        required: Counter[str] = Counter()
        for tally in self.ledger.campaigns.values():
            required.update(tally.situations)
        return Counter({name: max(runs, self.reached[name]) for name, runs in required.items()})

    @property
    def campaigns(self) -> int:
        """The number of campaigns that can run here."""
        return sum(not tally.obstacle or tally.judged > 0 for tally in self.ledger.campaigns.values())

    @property
    def without_run(self) -> list[str]:
        """The campaigns that can run here, but that the search did not get to."""
        return self.ledger.unstarted_campaigns

    @property
    def distinct_failures(self) -> int:
        return len(self.failures.keys() - self.only_unknown) + len(self.unshrunk_anomalies)

    @property
    def rate(self) -> float:
        """Seeds per second."""
        return self.seeds / max((self.ended or time.monotonic()) - self.begun, 0.001)

    def state(self) -> str:
        """Return a line with the main figures, for the summary."""
        line = f"seeds: {self.seeds}, {self.rate:.2g} per second; virtual hours: {self.virtual_s / 3600:.1f}"
        if self.failed and not self.failures:
            return f"{line}; not as expected: {self.failed.total()}"
        line += f"; distinct failures: {self.distinct_failures}"
        if self.ledger.unknown_runs:
            line += f"; unknown runs: {self.ledger.unknown_runs}"
        return line

    def progress(self) -> str:
        """Return the progress line of a running search.  It is worded so that nobody takes it for the summary."""
        elapsed = f"still running after {time.monotonic() - self.begun:.0f} s"
        if not self.seeds:
            return f"{elapsed}; no run has ended yet"
        ledger = self.ledger
        return f"{elapsed}; runs so far: {ledger.runs}, failed: {ledger.failed_runs}, unknown: {ledger.unknown_runs}"


def failure_of(run: SeedResult) -> str:
    """Return a label of the run's failure: its verdict, its main anomaly, and the cause if a node has crashed.

    The output groups runs by this label where it has no fingerprints.
    """
    return ", ".join(filter(None, [run.validity, run.main_anomaly, *run.causes[:1]]))


def distinct(failed: Iterable[tuple[T, SeedResult]]) -> list[list[tuple[T, SeedResult]]]:
    """Group (campaign, run) pairs by `failure_of`.  A run without an anomaly is always a group of its own."""
    groups: dict[object, list[tuple[T, SeedResult]]] = {}
    for index, (campaign, run) in enumerate(failed):
        key = failure_of(run) if run.anomalies else index
        groups.setdefault(key, []).append((campaign, run))
    return list(groups.values())


def _seeds_by_failure(results: Iterable[SeedResult], prefix: str) -> Iterator[str]:
    """Yield a line for each failure, such as "seeds 3, 8: invalid, durability/lost-write"."""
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
    """Return a line with the number of seeds that reached each situation."""
    return "seeds that reached a rare situation: " + ", ".join(f"{name} {count}" for name, count in situations.items())
