"""What a search is asked to do: its campaigns, its jobs, and its end."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from math import inf
from pathlib import Path
from typing import Any, ClassVar, Literal, NamedTuple, Self

from harness.fit.fit import Where, needs, transports_for
from harness.plan.campaign import Campaign, OpenCampaign, read_campaign
from harness.search.results import SweepResult, Swept
from harness.search.seed import SeedResult, Try
from harness.support.errors import BadInput


class Until(NamedTuple):
    """When a search ends before its seeds do.  No batch begins after `seconds`.

    The first unexpected verdict that is not unknown ends what `failure_ends` names.  Running batches still come back.
    """

    seconds: float = inf
    failure_ends: Literal["nothing", "campaign", "search"] = "nothing"


@dataclass(eq=False)
class Course:
    """One campaign during a search.  Of its seeds, `left` are still to begin, and `begun` have been given out."""

    campaign: Campaign
    where: Where
    seeds: Iterator[int]
    left: float = inf
    path: Path = Path()
    weight: float = 1.0
    """The campaign's share of a timed sweep."""
    margin_s: float = 0.0
    """No run begins if less time than this is left."""
    begun: int = 0
    busy: int = 0
    """The batches that workers run now."""
    spent_s: float = 0.0
    longest_s: float = 0.0
    last: SeedResult | None = None
    error: BadInput | None = None
    abandoned: bool = False
    unable: bool = False
    """Whether no dask worker can run the campaign."""

    def __post_init__(self) -> None:
        self.result = SweepResult(self.campaign.name, self.campaign.shows, 0, 0.0, 0.0, [])

    @property
    def what(self) -> tuple[str, str]:
        return self.campaign.name, self.where.backend

    @classmethod
    def of(cls, path: Path, where: Where, seeds: Sequence[int]) -> Self:
        """Return the course of a campaign's file.  It has no seeds if the campaign cannot run.  Raises BadInput."""
        campaign = read_campaign(path)
        needed = needs(campaign, where, seed=seeds[0], source=path.name)
        redrawn = isinstance(campaign, OpenCampaign) and where.transport in (None, *transports_for(campaign, where))
        course = cls(campaign, where, iter(seeds), len(seeds) if not needed or (redrawn and seeds[1:]) else 0, path)
        course.result.lacking = needed
        return course


class Job(NamedTuple):
    """A batch of `seeds`, or the shrinking of one.  A worker runs `call`, and `then` gets the result."""

    course: Course
    seeds: list[int]
    call: Callable[[], Any]
    then: Callable[[Any], None]
    tries: int = 1
    hangs_at: float = inf
    earlier: tuple[Try, ...] = ()
    """The try that this one follows.  Such a job has its machine alone."""

    @property
    def name(self) -> str:
        first, *others = self.seeds
        return f"{self.course.campaign.name}, " + (f"seeds {first} to {others[-1]}" if others else f"seed {first}")


@dataclass
class Work:
    """Campaigns that run one after the other in `jobs` processes, or on the workers of the scheduler at `dask`.

    With `jobs` None, real nodes get as many processes as their machine has room for, and the simulator one for each
    processor.  With `inline`, this process runs them.  `shrinks` go first, so that failures do not pile up.
    """

    courses: Sequence[Course]
    jobs: int | None = 1
    store: Path | None = None
    swept: Swept = field(default_factory=Swept)
    inline: bool = False
    keep_all: bool = False
    dask: str | None = None
    gives_way: bool = False
    shrinks: deque[Job] = field(default_factory=deque)
    endless: ClassVar[bool] = False
    """Endless work outlives every error of a job, and `take` counts its runs in the store."""

    def choose(self, courses: Sequence[Course]) -> Course:
        """Return the campaign whose seeds come next."""
        return courses[0]

    def take(self, course: Course, run: SeedResult) -> None:
        """Keep of a run what the command will print."""
        if run.lacking:
            course.result.skipped[run.seed] = "; ".join(run.lacking)
        elif not run.as_expected:
            course.result.unexpected.append(run)
            course.result.unexpected.sort(key=lambda run: run.seed)
        course.result.retried += run.retried
