"""Feeds the results of a sweep's runs back into its scheduling.

The rules in `scheduler.py` have no state, and read only each campaign's `CampaignProgress`.  `FeedbackScheduler` keeps
that up to date with what the runs have shown:

- Which claims of the subject are still untested.  Their campaigns in the *opening*, the short first part of a sweep,
  get another seed.
- How long real nodes take to restart.  Later plans leave them that much time after a kill.
- What a request costs a simulated server.  Later plans have a load that the sweep can afford.
- Which roles talk to each other.  The campaign `partial-faults` skips the faults between other roles.

`sweep --for` reports each run as it ends.  `sweep --runs` reports only a few, in a fixed order: see `run_list.py`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from statistics import median

from msgspec.structs import replace

from harness.outcome.ledger import CampaignTally, ClaimEvidence, Ledger
from harness.outcome.seed_result import SeedResult
from harness.search.scheduling.scheduler import next_campaign
from harness.search.work import CampaignProgress
from harness.subjects.claims import FAILOVER, RESETS_RUN


@dataclass
class FeedbackScheduler:
    """Chooses the campaigns of one sweep.

    After a run, the caller adds it to the `ledger` and to its `CampaignProgress`, and then calls `learn`.
    """

    campaigns: Sequence[CampaignProgress]
    ledger: Ledger
    """Has the claims that the sweep must test, and the evidence for each so far."""
    counts_work: bool = False
    """Whether the cost of a request is measured in counted work, which is equal on all machines, or in CPU time."""
    _restart_times: dict[str, list[float]] = field(default_factory=dict)
    """For each backend, the seconds that its nodes took to serve again after kills."""

    def choose(self, among: Sequence[CampaignProgress]) -> CampaignProgress:
        """Return the campaign whose seeds come next."""
        self._mark_missing_evidence()
        return next_campaign(among)

    def learn(self, progress: CampaignProgress, run: SeedResult) -> None:
        """Adapt the later plans of all campaigns to what this run has measured."""
        if run.restart_s is not None:
            self._update_restart_time(progress.where.backend, run.restart_s)
        operation_s = run.operation_work_s if self.counts_work else run.operation_s
        if operation_s is not None:
            self._update_operation_cost(progress.where.backend, operation_s)
        for campaign in self.campaigns:
            if campaign.partial_fault_seeds is not None:
                campaign.partial_fault_seeds.learn(run.talking_roles)

    def _mark_missing_evidence(self) -> None:
        """Set `lacks_evidence` and `failover_nodes` of each campaign in the opening."""
        ledger = self.ledger
        # Without a known leader, the failover claim is tested only when each node has been down once.
        failover = ledger.evidence.get(FAILOVER, ClaimEvidence())
        failover_is_incomplete = FAILOVER in ledger.claims and bool(failover.nodes_left) and not failover.broken
        needed = self._campaigns_of_untested_claims(with_failover=failover_is_incomplete)
        for progress in self.campaigns:
            if not progress.in_opening:
                continue
            name = progress.campaign.name
            # Another seed helps only if a fault may have missed.  It does not if the last run has failed.
            has_faults = bool(progress.campaign.faults)
            has_failed = progress.last_run is not None and not progress.last_run.as_expected
            progress.lacks_evidence = name in needed and has_faults and not has_failed
            if failover_is_incomplete and name in ledger.claims[FAILOVER].runs:
                progress.failover_nodes = max(failover.nodes_away)  # its keys are cluster sizes

    def _campaigns_of_untested_claims(self, *, with_failover: bool) -> set[str]:
        """Return the campaigns of the required claims that have no evidence, and no run in progress."""
        ledger = self.ledger
        untested = [claim for name, claim in ledger.claims.items() if name not in ledger.evidence]
        if with_failover:
            untested.append(ledger.claims[FAILOVER])
        running = {progress.campaign.name for progress in self.campaigns if progress.batches_running}
        needed: set[str] = set()
        for claim in untested:
            if not claim.optional and running.isdisjoint(claim.runs):
                needed.update(claim.runs)
        # The campaign of connection resets has no claim of its own, and only adds evidence to other claims.  So an
        # untested claim is no reason to run it again.  It gets another seed only if none of its seeds has a verdict.
        resets_have_verdict = ledger.campaigns.get(RESETS_RUN, CampaignTally()).judged
        if RESETS_RUN in running or resets_have_verdict:
            needed.discard(RESETS_RUN)
        else:
            needed.add(RESETS_RUN)
        return needed

    def _update_restart_time(self, backend: str, restart_s: float) -> None:
        """Give all campaigns on `backend` the median of the restart times so far."""
        measured = self._restart_times.setdefault(backend, [])
        measured.append(restart_s)
        for progress in self.campaigns:
            if progress.where.backend == backend:
                progress.where = replace(progress.where, restart_s=median(measured))

    def _update_operation_cost(self, backend: str, operation_s: float) -> None:
        """Give all campaigns on `backend` the lowest cost of a request so far.

        The lowest is the most accurate, because each measurement also includes the start and the faults of its run.
        """
        for progress in self.campaigns:
            known_s = progress.where.operation_s
            if progress.where.backend == backend and (not known_s or operation_s < known_s):
                progress.where = replace(progress.where, operation_s=operation_s)
