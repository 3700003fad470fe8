"""The totals of a sweep, for tests in which nothing needs to run."""

from collections.abc import Iterable

from harness.fit.fit import SIMULATOR
from harness.outcome.outcome import Judged
from harness.outcome.seed_result import SeedResult
from harness.search.summary.results import SweepTotals

VALID_RUN = SeedResult(0, "valid", as_expected=True, anomalies=[], virtual_s=1, wall_s=1, lines=[], faults=(1, 1))


def totals_with(*campaigns: str, unstarted_campaigns: Iterable[str] = (), interrupted: bool = False) -> SweepTotals:
    """Each of `campaigns` has one valid run, in which a fault took effect."""
    totals = SweepTotals()
    totals.ledger.interrupted = interrupted
    for campaign in campaigns:
        totals.ledger.add(Judged(campaign, VALID_RUN))
        totals.coverage.add(campaign, SIMULATOR, VALID_RUN)
    for campaign in unstarted_campaigns:
        totals.ledger.expect(campaign)
    return totals
