"""The property tests of the CRDTs are the fourth result of a nightly run."""

import pytest

from harness.nightly.record import Night, Part, Properties
from harness.report.crdt_promise import crdt_promise

GSET, ORSET = (f"laws.py::test_the_join_commutes[{name}]" for name in ("gset", "orset"))


def night(properties, *parts):
    return Night(name="n", subject="s", next_seed=0, failures=[], parts=list(parts), figures={}, properties=properties)


@pytest.mark.parametrize(
    ("properties", "status"),
    [
        (Properties(crdt={GSET: 5, ORSET: 30}), "kept"),
        (Properties(crdt={GSET: 5, ORSET: 0}), "partly"),
        (Properties(crdt={GSET: 5, ORSET: 30}, failed=[ORSET]), "broken"),
        (Properties(crdt={GSET: 5, ORSET: 30}, broke_off=True), "unknown"),
        (Properties(crdt={GSET: 0}, others={"other": 500}), "not tested"),
        (Properties(left_out="no checkout"), "not tested"),
    ],
)
def test_the_laws_are_kept_only_if_each_property_has_passed_examples(properties, status):
    assert crdt_promise([night(properties)]).status == status


def test_a_law_has_the_examples_of_tonight_and_of_all_nights():
    earlier, tonight = Properties(crdt={GSET: 1000, ORSET: 5}), Properties(crdt={GSET: 5, ORSET: 30})
    promise = crdt_promise([night(None), night(earlier), night(tonight)])
    assert [(row.setting, row.cells) for row in promise.rows] == [("the join commutes", ["2", "35", "5", "35"])]
    assert "in 35 examples" in promise.answer


@pytest.mark.parametrize(
    ("ok", "details", "status"), [(True, "laws.txt", "kept"), (False, "laws.txt", "unknown"), (None, "", "not tested")]
)
def test_a_night_of_an_earlier_version_has_only_the_result_of_all_properties(ok, details, status):
    promise = crdt_promise([night(None, Part("laws", ok, "its words", details))])
    assert promise.status == status and "its words" in promise.answer
