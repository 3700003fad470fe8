"""Counts the examples that each law of the CRDTs has had, for the report of a nightly run."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from harness.nightly.night_ledger import CRDT_LAWS
from harness.nightly.record import Night, Properties, examples_in
from harness.report.measurements import Measurement, Row

COLUMNS = ["properties", "examples tonight", "fewest tonight", "fewest in all nightly runs"]


def law_examples(nights: Sequence[Night]) -> Measurement:
    """The last of `nights` is tonight."""
    tonight = nights[-1]
    rows = _rows(tonight.properties or Properties(), examples_in(nights))
    return Measurement(CRDT_LAWS, "", COLUMNS, rows, rows_are="law")


def _rows(properties: Properties, in_all_nights: Mapping[str, int]) -> list[Row]:
    """Return a row for each test function, which has one property for each type.  Failed laws come first."""
    tests_of: dict[str, list[str]] = {}
    for test in sorted(properties.crdt, key=lambda test: test not in properties.failed):
        tests_of.setdefault(_law(test), []).append(test)
    rows = []
    for law, tests in tests_of.items():
        tonight = [properties.crdt[test] for test in tests]
        numbers = [len(tests), sum(tonight), min(tonight), min(in_all_nights[test] for test in tests)]
        has_failed = any(test in properties.failed for test in tests)
        rows.append(Row(f"✗ {law}" if has_failed else law, "", [f"{number:,}" for number in numbers]))
    return rows


def _law(test: str) -> str:
    """Return "the join is commutative" for pytest's id "file.py::test_the_join_is_commutative[gset]"."""
    function = test.partition("[")[0].rpartition("::")[2]
    return function.removeprefix("test_").replace("_", " ")
