"""Outcomes and ledgers for tests."""

from harness.outcome.ledger import Ledger
from harness.outcome.outcome import Judged
from harness.outcome.seed_result import SeedResult


def run(validity="valid", seed=0, *, faults=(1, 1), **fields):
    return SeedResult(seed, validity, validity == "valid", [], 1.0, 0.001, [], faults=faults, **fields)


def ledger_with(*outcomes, passed=0, **fields):
    ledger = Ledger(**fields)
    for outcome in (*[Judged("halves", run())] * passed, *outcomes):
        ledger.add(outcome)
    return ledger
