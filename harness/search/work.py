"""What a search is asked to do: its campaigns, its jobs, and its end."""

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
"""The aim for the length of a batch.  An interrupted sweep loses so much work of each process."""
BATCH_MAX = 100


class Until(NamedTuple):
    """When a search ends before its seeds do.  No batch begins after `seconds`, or after `runs` seeds.

    The first unexpected verdict that is not unknown ends what `failure_ends` names.  Running batches still come back,
    but a search that has ended so does not wait for further runs of real nodes.
    """

    seconds: float = inf
    failure_ends: Literal["nothing", "campaign", "search"] = "nothing"
    runs: float = inf


@dataclass(eq=False)
class CampaignProgress:
    """One campaign on one backend during a search.  The loop writes these figures, and `turns` reads them."""

    campaign: Campaign
    where: RunTarget
    seeds: Iterator[int]
    """The seeds that no batch has taken yet, in the order in which they run."""
    seeds_left: float = inf
    """How many more seeds may begin.  Setting it to 0 ends the campaign."""
    path: Path = Path()
    named: bool = False
    """Whether the user has asked for this campaign by its name."""
    in_opening: bool = False
    """Whether it belongs to the opening of a timed sweep."""
    failover_nodes: int = 0
    """If its claim needs a run for each node: how many nodes these are."""
    lacks_evidence: bool = False
    """Whether it is a short run of a claim that no run has tested yet."""
    stored_runs: int = 0
    """The runs of the campaign that were in the store before the search."""
    min_budget_s: float = 0.0
    """No run begins if less time than this is left.  In a `RunList`, none begins before so much work is done."""
    seeds_begun: int = 0
    """The seeds that batches have taken, whether their runs have ended or not."""
    batches_running: int = 0
    spent_s: float = 0.0
    """The work seconds of all its runs.  A run that has not ended yet counts with an estimate."""
    first_run_work_s: float = 0.0
    max_work_s: float = 0.0
    """The work seconds of its first run, and of its costliest one."""
    max_wall_s: float = 0.0
    """The real time of its slowest run."""
    last_run: SeedResult | None = None
    """The run that ended last.  A skipped seed is no run."""
    error: BadInput | None = None
    """Why a seed could not run, which has ended the campaign."""
    failed_starts: list[BadInput] = field(default_factory=list)
    """Why seeds were left out whose nodes did not start."""
    abandoned: bool = False
    """Whether the search ended while one of its batches still ran."""
    no_worker_can_run: bool = False
    """Whether every dask worker has an obstacle to the campaign."""
    accepted: AcceptedBugs = field(default_factory=AcceptedBugs)
    """The accepted bugs of its subject."""
    partial_fault_seeds: PartialFaultSeeds | None = None
    """Where its `seeds` come from, if they walk through the list of partial faults."""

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
        """What the ledger calls it."""
        return self.campaign.name

    @property
    def draws_plans(self) -> bool:
        """Whether each seed has other faults and other machines."""
        return self.campaign.is_swarm or isinstance(self.campaign, OpenCampaign)

    def take_seeds(self, size: int, estimate_s: float) -> list[int]:
        """Return the next seeds, and charge the campaign with an estimate of the work of each."""
        seeds = list(islice(self.seeds, size))
        self.spent_s += estimate_s * len(seeds)
        self.seeds_begun += len(seeds)
        self.seeds_left -= len(seeds)
        return seeds

    def note_run(self, run: SeedResult, estimate_s: float) -> None:
        """Replace the estimate of a seed by its true work."""
        # A seed that could not begin keeps its estimate.  Else its campaign would cost nothing, and always be next.
        if run.work_s or not run.lacking:
            self.spent_s += run.work_s - estimate_s
        if run.lacking:
            return
        self.first_run_work_s = self.first_run_work_s or run.work_s
        self.max_work_s = max(self.max_work_s, run.work_s)
        self.max_wall_s = max(self.max_wall_s, run.wall_s)
        self.last_run = run

    @classmethod
    def of(
        cls, path: Path, where: RunTarget, seeds: Sequence[int], *, named: bool = False, shard: Shard = UNSHARDED
    ) -> Self:
        """Begin with a campaign's file.  No seeds are left if the campaign cannot run.  Raises BadInput."""
        campaign = read_campaign(path)
        obstacles = campaign_obstacles(campaign, where, seed=seeds[0], source=path.name)
        # Each seed of an open campaign draws its own plan, so the first seed's obstacles need not stop the later ones.
        is_open = isinstance(campaign, OpenCampaign)
        later_seeds_may_run = is_open and len(seeds) > 1 and where.transport in (None, *transports_for(campaign, where))
        if shard.label:
            seeds = [seed for seed in seeds if shard.owns_run(campaign.name, seed)]
        progress = cls(campaign, where, iter(seeds), seeds_left=len(seeds), path=path, named=named)
        progress.result.lacking = obstacles
        if obstacles and not later_seeds_may_run:
            progress.seeds_left = 0
        return progress


class Job(NamedTuple):
    """A batch of `seeds`, or the shrinking of one seed.  A worker runs `call`.

    `then` gets the result of a shrink.  The loop takes that of a batch, and has charged `estimate_s` for each seed.
    """

    progress: CampaignProgress
    seeds: list[int]
    call: Callable[..., Any]
    then: Callable[[Any], None] | None = None
    tries: int = 1
    hangs_at: float = inf
    """The monotonic time after which the job counts as hanging."""
    earlier: tuple[Try, ...] = ()
    """The try that this one follows.  Such a job has its machine alone."""
    estimate_s: float = 0.0

    @property
    def name(self) -> str:
        campaign = self.progress.campaign.name
        if len(self.seeds) == 1:
            return f"{campaign}, seed {self.seeds[0]}"
        return f"{campaign}, seeds {self.seeds[0]} to {self.seeds[-1]}"


@dataclass
class Work:
    """Campaigns that run one after the other in `jobs` processes, or on the workers of the scheduler at `dask`.

    With `jobs` None, real nodes get as many processes as their machine has room for, and the simulator one for each
    processor.  A timed sweep overrides `choose`, `queue_shrinks` and `take`.
    """

    campaigns: Sequence[CampaignProgress]
    jobs: int | None = 1
    store: Path | None = None
    totals: SweepTotals = field(default_factory=SweepTotals)
    inline: bool = False
    """Whether this process runs the jobs itself."""
    keep_all: bool = False
    dask: str | None = None
    gives_way: bool = False
    """Whether the worker processes have the lowest priority."""
    watch: Callable[[], None] | None = None
    """Called whenever the loop wakes, while the workers live."""
    shrinks: deque[Job] = field(default_factory=deque)
    """The failures that wait to be shrunk.  They go before new seeds, so that failures do not pile up."""
    project: Project | None = None
    """The project whose corpus has the accepted bugs.  The default is that of the current directory."""
    shard: Shard = UNSHARDED
    first_seed: int = 0
    """These two are for a `RunList`, which does not use the campaigns' own seeds."""
    is_open_ended: ClassVar[bool] = False
    """Endless work outlives every error of a job, and `take` counts its runs in the store."""

    def choose_campaign(self, campaigns: Sequence[CampaignProgress]) -> CampaignProgress:
        """Return the campaign whose seeds come next.  `campaigns` are those that may begin a batch now."""
        return campaigns[0]

    def takes_single_seeds(self, progress: CampaignProgress) -> bool:
        return False

    def queue_shrinks(self, *, has_new_runs: bool, workers: int) -> None:
        """Add the shrinks that may begin now to `shrinks`.  `has_new_runs` is false when no further batch can begin."""

    def record_run(self, progress: CampaignProgress, run: SeedResult) -> None:
        """Keep of a run what the command will print."""
        result = progress.result
        if run.lacking:
            result.skipped[run.seed] = "; ".join(run.lacking)
        elif not run.as_expected:
            result.unexpected.append(run)
            result.unexpected.sort(key=lambda run: run.seed)
        result.retried += run.retried
