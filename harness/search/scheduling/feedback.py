"""Chooses the next campaign of a sweep from what its runs have shown.  `turns` has the rules.

`sweep --for` tells the scheduler of each run as it ends.  `sweep --runs` tells it only of a few samples, and in a fixed
order: see `run_list`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from statistics import median

from msgspec.structs import replace

from harness.outcome.ledger import CampaignTally, ClaimEvidence, Ledger
from harness.outcome.seed_result import SeedResult
from harness.search.scheduling.scheduler import in_opening, next_campaign
from harness.search.work import CampaignProgress
from harness.subjects.claims import FAILOVER, RESETS_RUN


@dataclass
class Scheduler:
    """The caller adds each run to the `ledger`, and to its campaign."""

    campaigns: Sequence[CampaignProgress]
    ledger: Ledger
    counts_work: bool = False
    """Whether the load of a simulated server follows its counted work, and not its CPU time."""
    _restarts: dict[str, list[float]] = field(default_factory=dict)
    """For each backend, how long its nodes took to serve again after kills."""

    def choose(self, among: Sequence[CampaignProgress]) -> CampaignProgress:
        self._note_missing_evidence()
        return next_campaign(among)

    def learn(self, progress: CampaignProgress, run: SeedResult) -> None:
        """Fit the later plans to what this run has measured."""
        if run.restart_s is not None:
            self._pace_restarts(progress.where.backend, run.restart_s)
        operation_s = run.operation_work_s if self.counts_work else run.operation_s
        if operation_s is not None:
            self._size_loads(progress.where.backend, operation_s)
        for campaign in self.campaigns:
            if campaign.partial_fault_seeds is not None:
                campaign.partial_fault_seeds.learn(run.talking_roles)

    def _note_missing_evidence(self) -> None:
        """A claim whose short run has failed needs no further seed of it."""
        ledger = self.ledger
        failover = ledger.evidence.get(FAILOVER, ClaimEvidence())
        lacks_nodes = FAILOVER in ledger.claims and bool(failover.nodes_left) and not failover.broken
        open_claims = [claim for name, claim in ledger.claims.items() if name not in ledger.evidence]
        if lacks_nodes:
            open_claims.append(ledger.claims[FAILOVER])
        may_still_show = {progress.campaign.name for progress in self.campaigns if progress.batches_running}
        owing = {
            run
            for claim in open_claims
            if not claim.optional and may_still_show.isdisjoint(claim.runs)
            for run in claim.runs
        }
        owing.discard(RESETS_RUN)  # its faults give no other evidence
        if RESETS_RUN not in may_still_show and not ledger.campaigns.get(RESETS_RUN, CampaignTally()).judged:
            owing.add(RESETS_RUN)  # its seeds were left out
        for progress in filter(in_opening, self.campaigns):
            has_not_passed = progress.last_run is not None and not progress.last_run.as_expected
            has_faults = bool(progress.campaign.faults)
            progress.lacks_evidence = progress.campaign.name in owing and has_faults and not has_not_passed
            if lacks_nodes and progress.campaign.name in ledger.claims[FAILOVER].runs:
                progress.failover_nodes = max(failover.nodes_away)

    def _pace_restarts(self, backend: str, restart_s: float) -> None:
        """Let later plans leave the nodes the time that a restart takes."""
        measured = self._restarts.setdefault(backend, [])
        measured.append(restart_s)
        for progress in self.campaigns:
            if progress.where.backend == backend:
                progress.where = replace(progress.where, restart_s=median(measured))

    def _size_loads(self, backend: str, operation_s: float) -> None:
        """The lowest figure counts, because each one includes the start, and the faults of its run."""
        for progress in self.campaigns:
            known_s = progress.where.operation_s
            if progress.where.backend == backend and (not known_s or operation_s < known_s):
                progress.where = replace(progress.where, operation_s=operation_s)
