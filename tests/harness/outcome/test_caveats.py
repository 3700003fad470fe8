"""A held claim says what it does not mean."""

from types import SimpleNamespace

import pytest

from checkers.verdict import CheckResult
from harness.outcome.conclusion import conclude
from harness.outcome.evidence import claim_caveats
from harness.outcome.ledger import ExpectedClaim
from harness.outcome.outcome import Judged
from harness.outcome.words import describe_evidence
from harness.subjects.claims import TICK_BUDGETS
from tests.harness.outcome.outcomes import ledger_with, run


def tick_run(factor):
    ticks = CheckResult("ticks", "valid", figures={"specification_exceeded_by": factor})
    caveats = claim_caveats(SimpleNamespace(verdict=SimpleNamespace(results=[ticks])))
    return Judged("ticks", run(claims_tested=[TICK_BUDGETS], claim_caveats=caveats))


@pytest.mark.parametrize(("factors", "misses"), [((0.9, 1.0), False), ((436.0, 0.9), True)])
def test_held_tick_budgets_say_if_a_run_has_missed_the_specification(factors, misses):
    ledger = ledger_with(claims={TICK_BUDGETS: ExpectedClaim(says="each phase is quick")})
    ledger.merge(ledger_with(*map(tick_run, factors)))  # as a nightly run joins its parts
    (row,) = conclude(ledger).claims
    assert row.state == "held"
    assert ("not the specification's" in describe_evidence(row)) == misses
