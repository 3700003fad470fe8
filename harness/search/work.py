"""The data of a search: what to run (`Work`), when to stop (`Until`), and how far it is (`CampaignProgress`).

A command builds these values, and passes them to `search`.  The search loop then hands each idle worker process a
`Job`, which is either a *batch* of seeds of one campaign, or the shrinking of one failed run.

Costs are in *work seconds*.  In the simulator these are computed from a count of events, so that they are equal on all
machines (`harness.run.records.counted_work`).  On real nodes they are wall time.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import islice
from math import inf
from pathlib import Path
from typing import Any, ClassVar, Literal, NamedTuple, Self

from harness.fit.fit import RunTarget, transports_for
from harness.fit.runnable.obstacles import campaign_obstacles
from harness.plan.campaign import Campaign, OpenCampaign, read_campaign
from harness.project import Project
from harness.search.known_bugs.accepted import AcceptedBugs
from harness.search.scheduling.partial_fault_seeds import PartialFaultSeeds
from harness.search.scheduling.shard import UNSHARDED, Shard
from harness.search.seeds.seed import SeedResult, Try
from harness.search.summary.results import SweepResult, SweepTotals
from harness.support.errors import BadInput

BATCH_S = 5.0
"""The target duration of a batch.  An interrupted sweep loses about this much work in each process."""
BATCH_MAX = 100
"""The maximum number of seeds in a batch."""


class Until(NamedTuple):
    """When a search stops although seeds are left.  No batch starts after `seconds`, or after `runs` seeds.

    `failure_ends` says what the first failure stops.  A failure is an unexpected verdict other than unknown.  The
    search still collects the simulated batches that are running, but it does not wait for runs on real nodes.
    """

    seconds: float = inf
    failure_ends: Literal["nothing", "campaign", "search"] = "nothing"
    runs: float = inf


@dataclass(eq=False)
class CampaignProgress:
    """The state of one campaign on one backend during a search.

    The search loop updates the counters, and the scheduler reads them to choose the next campaign.  The attribute
    `result` has what the command prints about the campaign.
    """

    campaign: Campaign
    where: RunTarget
    """The backend and the subject on which the campaign runs."""
    seeds: Iterator[int]
    """The seeds that no batch has taken yet, in the order in which they run."""
    seeds_left: float = inf
    """How many more seeds may start.  Setting it to 0 ends the campaign."""
    path: Path = Path()
    """The campaign's file."""
    named: bool = False
    """Whether the user has asked for this campaign by its name."""
    in_opening: bool = False
    """Whether it belongs to the *opening*: the short runs with which a timed sweep first tests the subject's claims."""
    failover_nodes: int = 0
    """The size of the cluster, if the failover claim needs a run of this campaign for each node.  Otherwise 0."""
    lacks_evidence: bool = False
    """Whether it belongs to the opening, and no run has tested its claim yet."""
    stored_runs: int = 0
    """The number of its runs that were in the store before the search."""
    min_budget_s: float = 0.0
    """Keeps a slow campaign out of short sweeps.  `--for` starts no run of it with less time left than this, and
    `--runs` starts none before the sweep has done this much work."""
    seeds_begun: int = 0
    """The number of seeds that batches have taken, whether their runs have ended or not."""
    batches_running: int = 0
    spent_s: float = 0.0
    """The work seconds of all its runs.  A run that has not ended yet counts with an estimate."""
    first_run_work_s: float = 0.0
    max_work_s: float = 0.0
    """The work seconds of its most expensive run."""
    max_wall_s: float = 0.0
    """The wall time of its slowest run."""
    last_run: SeedResult | None = None
    """The run that ended last.  A skipped seed does not count as a run."""
    error: BadInput | None = None
    """The error that has ended the campaign, because a seed could not run."""
    failed_starts: list[BadInput] = field(default_factory=list)
    """An error for each seed whose nodes did not start, and after which the campaign went on."""
    abandoned: bool = False
    """Whether the search ended before one of its batches did."""
    no_worker_can_run: bool = False
    """Whether no Dask worker is able to run the campaign."""
    accepted: AcceptedBugs = field(default_factory=AcceptedBugs)
    """The known bugs of its subject that the user has accepted."""
    partial_fault_seeds: PartialFaultSeeds | None = None
    """The source of `seeds`, if this is the campaign `partial-faults`."""

    def __post_init__(self) -> None:
        self.result = SweepResult(
            self.campaign.name, self.campaign.shows, seeds=0, virtual_s=0.0, wall_s=0.0, unexpected=[]
        )

    @property
    def key(self) -> tuple[str, str]:
        """The campaign's name and the backend."""
        return self.campaign.name, self.where.backend

    @property
    def name(self) -> str:
        """The name under which its runs are counted and reported."""
        return self.campaign.name

    @property
    def draws_plans(self) -> bool:
        """Whether its seeds differ in their faults or settings, so that one run says little about the next.

        A swarm draws its faults for each seed.  An `OpenCampaign` has ranges in its file, and draws values from them.
        """
        return self.campaign.is_swarm or isinstance(self.campaign, OpenCampaign)

    @property
    def is_in_first_run(self) -> bool:
        """Whether a run is in progress, and none has ended yet."""
        return self.batches_running > 0 and self.last_run is None

    def take_seeds(self, size: int, estimate_s: float) -> list[int]:
        """Return the next `size` seeds, and add `estimate_s` to `spent_s` for each of them."""
        seeds = list(islice(self.seeds, size))
        self.spent_s += estimate_s * len(seeds)
        self.seeds_begun += len(seeds)
        self.seeds_left -= len(seeds)
        return seeds

    def note_run(self, run: SeedResult, estimate_s: float) -> None:
        """Update the counters after a run.  Its measured work replaces the `estimate_s` that `take_seeds` has added."""
        was_skipped = bool(run.lacking)  # `lacking` has the reasons why a seed was skipped
        # A seed that never started keeps its estimate.  Otherwise its campaign would cost nothing, and always be next.
        if run.work_s or not was_skipped:
            self.spent_s += run.work_s - estimate_s
        if was_skipped:
            return
        self.first_run_work_s = self.first_run_work_s or run.work_s
        self.max_work_s = max(self.max_work_s, run.work_s)
        self.max_wall_s = max(self.max_wall_s, run.wall_s)
        self.last_run = run

    @classmethod
    def of(
        cls, path: Path, where: RunTarget, seeds: Sequence[int], *, named: bool = False, shard: Shard = UNSHARDED
    ) -> Self:
        """Read the campaign at `path`, and return its state before the first run.  Raises BadInput.

        If the campaign cannot run here, `seeds_left` is 0, and `result.lacking` has the reasons.
        """
        campaign = read_campaign(path)
        obstacles = campaign_obstacles(campaign, where, seed=seeds[0], source=path.name)
        # If the file has ranges, each seed draws other settings.  A later seed may then run although the first cannot.
        has_ranges = isinstance(campaign, OpenCampaign)
        later_seeds_may_run = (
            has_ranges and len(seeds) > 1 and where.transport in (None, *transports_for(campaign, where))
        )
        if shard.label:
            seeds = [seed for seed in seeds if shard.owns_run(campaign.name, seed)]
        progress = cls(campaign, where, iter(seeds), seeds_left=len(seeds), path=path, named=named)
        progress.result.lacking = obstacles
        if obstacles and not later_seeds_may_run:
            progress.seeds_left = 0
        return progress


class Job(NamedTuple):
    """One piece of work for a worker: a batch of `seeds`, or the shrinking of one seed."""

    progress: CampaignProgress
    seeds: list[int]
    call: Callable[..., Any]
    """What the worker runs."""
    then: Callable[[Any], None] | None = None
    """The callback for the result of a shrink.  A batch has none, because the loop handles its result."""
    tries: int = 1
    """The number of this attempt.  A job is retried if its worker dies."""
    hangs_at: float = inf
    """The monotonic time after which the job counts as hanging."""
    earlier: tuple[Try, ...] = ()
    """The earlier attempt at the same seed, if this job retries it with the machine to itself."""
    estimate_s: float = 0.0
    """The estimated work that was added to `progress.spent_s` for each seed."""

    @property
    def name(self) -> str:
        """A label for messages, such as "kills, seeds 3 to 9"."""
        campaign = self.progress.campaign.name
        if len(self.seeds) == 1:
            return f"{campaign}, seed {self.seeds[0]}"
        return f"{campaign}, seeds {self.seeds[0]} to {self.seeds[-1]}"


@dataclass
class Work:
    """The campaigns of a search, the workers that run them, and the place for the results.

    The methods are hooks for the search loop.  By default, the campaigns run in their order, and nothing is shrunk.
    A timed sweep overrides the hooks.
    """

    campaigns: Sequence[CampaignProgress]
    jobs: int | None = 1
    """The number of worker processes.  None means one per CPU in the simulator, and as many as fit for real nodes."""
    store: Path | None = None
    totals: SweepTotals = field(default_factory=SweepTotals)
    inline: bool = False
    """Whether this process runs the jobs itself."""
    keep_all: bool = False
    """Whether simulated runs are stored even if they pass."""
    dask: str | None = None
    """The address of a Dask scheduler, whose workers then run the jobs."""
    watch: Callable[[], None] | None = None
    """Called in each iteration of the loop, while the workers are alive."""
    shrinks: deque[Job] = field(default_factory=deque)
    """The failures that wait to be shrunk.  They go before new seeds, so that failures do not pile up."""
    project: Project | None = None
    """The project whose corpus has the accepted bugs.  The default is that of the current directory."""
    announces_failures: bool = False
    """Whether the first run with each anomaly is printed as soon as it has ended."""
    shard: Shard = UNSHARDED
    first_seed: int = 0
    """The seed at which each campaign begins.  Only `sweep --runs` reads this and `shard`, for its `RunList`."""
    is_open_ended: ClassVar[bool] = False
    """Whether the seeds never run out, as in a timed sweep.  This changes two things:

    - If a job raises an exception, the loop reports it and goes on.
    - A run that passes gets its one-line record in the store from `record_run`.  Otherwise the worker writes that line.
    """

    def choose_campaign(self, campaigns: Sequence[CampaignProgress]) -> CampaignProgress:
        """Return the campaign whose seeds come next.  `campaigns` are those that may start a batch now."""
        return campaigns[0]

    def takes_single_seeds(self, progress: CampaignProgress) -> bool:
        """Return whether each batch of this campaign must have only one seed."""
        return False

    def queue_shrinks(self, *, has_new_runs: bool, workers: int) -> None:
        """Add the shrinks that may start now to `shrinks`.  `has_new_runs` is false when no further batch can start."""

    def record_run(self, progress: CampaignProgress, run: SeedResult) -> None:
        """Add a finished or skipped seed to `progress.result`, which the command prints."""
        result = progress.result
        if run.lacking:
            result.skipped[run.seed] = "; ".join(run.lacking)
        elif not run.as_expected:
            result.unexpected.append(run)
            result.unexpected.sort(key=lambda run: run.seed)
        result.retried += run.retried
