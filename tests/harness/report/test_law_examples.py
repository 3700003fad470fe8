"""The property tests of the CRDTs are a claim of a nightly run, and its report counts their examples."""

import pytest

from harness.nightly.night_ledger import add_laws
from harness.nightly.record import Night, Properties
from harness.outcome.claim_rows import claim_rows
from harness.outcome.ledger import Ledger
from harness.report.law_examples import law_examples

GSET, ORSET = (f"laws.py::test_the_join_commutes[{name}]" for name in ("gset", "orset"))


def night(properties):
    return Night(name="n", subject="s", next_seed=0, failures=[], parts=[], figures={}, properties=properties)


@pytest.mark.parametrize(
    ("properties", "status"),
    [
        (Properties(crdt={GSET: 5, ORSET: 30}), "held"),
        (Properties(crdt={GSET: 5, ORSET: 0}), "not tested"),
        (Properties(crdt={GSET: 5, ORSET: 30}, failed=[ORSET]), "broken"),
        (Properties(crdt={GSET: 5, ORSET: 30}, broke_off=True), "not tested"),
        (Properties(crdt={GSET: 0}, others={"other": 500}), "not tested"),
        (Properties(left_out="no checkout"), "not tested"),
    ],
)
def test_the_laws_hold_only_if_each_property_has_passed_examples(properties, status):
    ledger = Ledger(must_test_claims=True)
    add_laws(ledger, properties)
    assert [row.state for row in claim_rows(ledger)] == [status]


def test_a_law_has_the_examples_of_tonight_and_of_all_nights():
    earlier, tonight = Properties(crdt={GSET: 1000, ORSET: 5}), Properties(crdt={GSET: 5, ORSET: 30})
    examples = law_examples([night(None), night(earlier), night(tonight)])
    assert [(row.setting, row.cells) for row in examples.rows] == [("the join commutes", ["2", "35", "5", "35"])]
