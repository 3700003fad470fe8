"""The first part of a nightly run: the campaign `acceptance`, once over each transport of the subject.

The reference mesh has this part, and so does each subject that claims a quorum or tick budgets, or signs as a command.

That campaign has latency, a Byzantine signer and a partition in one run.  It is judged for convergence, quorum safety
and tick budgets.  The report shows these three from the stored runs, so each run is stored whole, even if it is valid.

The nodes run in containers.  Where that is impossible, they run as processes, and the part says why.  The runs have
the machine alone, because `ticks` measures time.  They never go to dask workers, which store nothing here.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from harness.backends.registry import BACKENDS
from harness.explain.ticks_table import times
from harness.fit.checks.acceptance import ACCEPTANCE as ACCEPTANCE
from harness.fit.fit import RunTarget, transports_for
from harness.fit.runnable.obstacles import campaign_obstacles
from harness.nightly.record import Part
from harness.plan.bundled import campaign_file
from harness.plan.campaign import Campaign, Transport, read_campaign
from harness.search.search import search
from harness.search.summary.results import NOT_STARTED, SweepTotals
from harness.search.timed_sweep import keep
from harness.search.work import CampaignProgress, Until, Work
from harness.subjects.subject import REFERENCE, Subject
from harness.support.output import say

PLACES = {"docker": "in containers", "local": "as processes"}
"""The backends for the acceptance test, the best first."""
LINKS = {"tcp": "TCP through Toxiproxy", "quic": "QUIC"}
OVERHEAD_S = 10.0
"""What a run takes besides its load: the start of the nodes, the final reads and the checkers."""


@dataclass
class AcceptanceResult:
    """One part for each transport, and the totals of their runs."""

    parts: list[Part] = field(default_factory=list)
    totals: SweepTotals = field(default_factory=SweepTotals)
    spent_s: float = 0.0

    @property
    def passed(self) -> set[tuple[str, str]]:
        """The campaign with each backend on which it ran.  It is empty unless every transport has passed."""
        if not all(part.ok for part in self.parts):
            return set()
        return {(ACCEPTANCE, backend) for backend in self.totals.coverage.runs}


def run_acceptance(
    store: Path, *, backends: Sequence[str], seed: int, seconds: float, until: float, subject: Subject = REFERENCE
) -> AcceptanceResult:
    """Run the acceptance test on the best of `backends`, over as many transports as are expected to fit into `seconds`.

    A failure is shrunk for a share of the time before the monotonic time `until`.
    """
    result = AcceptanceResult()
    places = [backend for backend in PLACES if backend in backends and BACKENDS[backend].hosts(subject)]
    if not places:
        return result
    campaign = read_campaign(campaign_file(Path(ACCEPTANCE)))
    run_s = campaign.load_s + OVERHEAD_S
    for transport in transports_for(campaign, RunTarget(places[0], subject)):
        name = "the acceptance test" if subject.kind.own_clients else f"the acceptance test over {LINKS[transport]}"
        if seconds < run_s:
            result.parts.append(Part(name, None, f"left out for lack of time: a run takes about {run_s:.0f} s"))
            continue
        where, obstacles = _best_place(campaign, places, subject, transport)
        if where is None:
            result.parts.append(Part(name, None, f"left out: {'; '.join(obstacles)}"))
            continue
        seconds -= run_s
        place = "; ".join([PLACES[where.backend], *obstacles])
        say(f"{name}: {place}")
        progress = CampaignProgress(campaign, where, iter([seed]), seeds_left=1)
        begun = time.monotonic()
        try:
            _run(progress, store, result.totals, until)
        except KeyboardInterrupt:
            result.totals.ledger.interrupted = True
            result.parts.append(Part(name, False, "interrupted"))
            break
        result.spent_s += time.monotonic() - begun
        ok, outcome = _outcome(progress)
        result.parts.append(Part(name, ok, f"{outcome}, {place}", partial=bool(obstacles)))
    return result


def _best_place(
    campaign: Campaign, backends: Sequence[str], subject: Subject, transport: Transport
) -> tuple[RunTarget | None, list[str]]:
    """Return the first backend that can run the campaign, if any, and the reason against each one before it."""
    obstacles: list[str] = []
    for backend in backends:
        where = RunTarget(backend, subject, None if subject.kind.own_clients else transport)
        problem = BACKENDS[backend].setup_obstacle(where.subject) or "; ".join(
            campaign_obstacles(campaign, where, source=ACCEPTANCE)
        )
        if not problem:
            return where, obstacles
        obstacles.append(f"not {PLACES[backend]}: {problem.removeprefix(f'{backend}: ')}")
    return None, obstacles


def _run(progress: CampaignProgress, store: Path, totals: SweepTotals, until: float) -> None:
    """Run the campaign's seed, and add it to `totals`.  A failure gets a fingerprint, as in a timed sweep."""
    list(search(Work([progress], jobs=1, store=store, totals=totals, keep_all=True), Until()))
    for run in progress.result.unexpected:
        failure, kept = keep(progress.campaign, run, progress.where, store, until)
        totals.failures.setdefault(failure, progress.key)
        totals.kept.setdefault(failure, kept)


def _outcome(progress: CampaignProgress) -> tuple[bool, str]:
    """Return whether the run has passed, and its verdict in words.  A run without a stored verdict has not passed."""
    result, run = progress.result, progress.last_run
    if run is None:
        reasons = [line.strip() for line in result.error or result.lacking]
        return False, f"{NOT_STARTED}: {' '.join(reasons)}"
    if run.unstored is not None:
        return False, f"{run.validity}, but not stored: {run.unstored}"
    factor = run.figures.get("specification_exceeded_by", 0)
    if run.validity == "valid" and factor > 1:
        return run.as_expected, f"valid, but at {times(factor)} the ticks of the specification"
    return run.as_expected, run.validity
