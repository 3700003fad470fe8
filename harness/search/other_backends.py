"""Tests the claims that a sweep's own backend cannot test, by their short runs on another backend.

For example, the simulator cannot undo the writes of SQLite, and real nodes cannot show their objects to an invariant.
Some such gaps are known before the search, and others only after a run.  So a sweep calls `OtherBackends.test_claims`
before its search, and again after it.

If no backend of this machine can test a claim, its row says what each one lacks, and the sweep is unknown.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from itertools import count

from harness.backends.registry import BACKENDS
from harness.fit.fit import RunTarget
from harness.fit.runnable.obstacles import runnable_campaigns
from harness.outcome.claim_rows import needs_other_backend
from harness.outcome.ledger import ClaimEvidence, Ledger
from harness.outcome.testable import claims_to_test, expected_claim
from harness.plan.bundled import bundled
from harness.run.target import where_to
from harness.search.scheduling.opening import OPENING_SEEDS
from harness.search.work import CampaignProgress
from harness.subjects.claims import claims_of
from harness.subjects.subject import read_subject
from harness.support.output import say

NEEDS_REAL_NODES = "only real nodes have what it needs"


@dataclass
class OtherBackends:
    """The backends besides that of `where`.  `run` runs the seeds of some campaigns, and adds them to `ledger`."""

    where: RunTarget
    ledger: Ledger
    first_seed: int
    run: Callable[[Sequence[CampaignProgress]], None]
    _tried: set[str] = field(default_factory=set)
    """The claims for which a backend has been looked for."""

    def __post_init__(self) -> None:
        """Add the claims that the ledger lacks, because the simulator does not use all offers of a command."""
        subject = read_subject(self.where.subject.file)
        here = {claim.name for claim in claims_of(self.where.subject)}
        for claim in claims_of(subject):
            if claim.name not in here:
                expected = self.ledger.claims[claim.name] = expected_claim(claim, subject)
                expected.obstacle, expected.is_owed = NEEDS_REAL_NODES, True

    def test_claims(self) -> None:
        """Test each claim that needs another backend, on the first one that can."""
        for name in list(self.ledger.claims):
            if self._may_go_on() and name not in self._tried and needs_other_backend(name, self.ledger):
                self._tried.add(name)
                self._test(name)

    def _may_go_on(self) -> bool:
        return not (self.ledger.ended_by_failure or self.ledger.interrupted or self.ledger.stopped)

    def _test(self, name: str) -> None:
        obstacles = []
        for backend in BACKENDS:
            if backend == self.where.backend:
                continue
            where = where_to(backend, self.where.subject.file)
            if not BACKENDS[backend].hosts(where.subject):
                continue
            campaigns = self._short_runs(name, where)
            if isinstance(campaigns, list):
                say(f"{name} is tested on {backend}, because {self.where.backend} cannot test it")
                self._run_until_tested(name, campaigns)
                return
            obstacles.append(f"on {backend}, {campaigns}")
        claim = self.ledger.claims[name]
        claim.if_untestable = "; ".join(filter(None, [*obstacles[:1], claim.if_untestable]))

    def _short_runs(self, name: str, where: RunTarget) -> list[CampaignProgress] | str:
        """Return the campaigns that test the claim at `where`, or else the obstacle."""
        if obstacle := BACKENDS[where.backend].setup_obstacle(where.subject):
            return obstacle
        claim = next((claim for claim in claims_of(where.subject) if claim.name == name), None)
        if claim is None:
            return NEEDS_REAL_NODES
        # A claim that has held in part lacks only the runs that alone test another part of it.
        is_partly_tested = claim.needed_runs and self.ledger.evidence.get(name, ClaimEvidence()).held
        runs = claim.needed_runs if is_partly_tested else claim.runs or claim.later_runs
        runnable, others = runnable_campaigns([bundled()[run] for run in runs], where)
        by_name = {campaign.name: campaign for campaign, _ in runnable}
        if not by_name:
            return others[0][1]
        expected = claims_to_test(where, by_name, dict(others), only=name)[name]
        if expected.obstacle:
            return expected.obstacle
        self.ledger.expect_claims({name: expected})
        return [
            CampaignProgress(campaign, where, count(self.first_seed), path=bundled()[run])
            for run, campaign in by_name.items()
        ]

    def _run_until_tested(self, name: str, campaigns: list[CampaignProgress]) -> None:
        """Run one seed of each campaign.  A fault may miss, so go on for a few seeds while there is no evidence."""
        for _ in range(OPENING_SEEDS):
            for progress in campaigns:
                progress.seeds_left = 1
            self.run(campaigns)
            evidence = self.ledger.evidence.get(name, ClaimEvidence())
            has_held = evidence.held and not needs_other_backend(name, self.ledger)
            all_passed = all(progress.last_run and progress.last_run.as_expected for progress in campaigns)
            if has_held or not all_passed or not self._may_go_on():
                return
