"""Phase times folded in bulk are what the library would have recorded one by one."""

from array import array
from unittest.mock import patch

import pytest
from hdrh.histogram import HdrHistogram
from hypothesis import given
from hypothesis import strategies as st

from knhk_mesh.telemetry import PhaseTimes
from knhk_mesh.telemetry.histograms import DIGITS, HIGHEST_NS, LOWEST_NS, histogram_of

TIMES = st.lists(st.integers(0, 5000) | st.integers(0, 2 * HIGHEST_NS) | st.sampled_from([2**n - 1 for n in range(42)]))


@pytest.mark.parametrize("many", [1, 1_000_000])
@given(times=TIMES)
def test_a_histogram_folded_in_bulk_has_the_librarys_own_counts(many, times):
    one_by_one = HdrHistogram(LOWEST_NS, HIGHEST_NS, DIGITS)
    for value in times:
        one_by_one.record_value(min(value, HIGHEST_NS))
    with patch("knhk_mesh.telemetry.histograms._MANY", many):
        folded = histogram_of(array("Q", times))
    assert list(folded.counts) == list(one_by_one.counts)
    assert (folded.get_total_count(), folded.get_min_value(), folded.get_max_value()) == (
        one_by_one.get_total_count(),
        one_by_one.get_min_value(),
        one_by_one.get_max_value(),
    )
    decoded = HdrHistogram.decode(folded.encode())
    assert decoded.get_total_count() == len(times)
    assert decoded.get_value_at_percentile(50) == one_by_one.get_value_at_percentile(50)


def test_a_long_life_forgets_the_oldest_durations():
    phases = PhaseTimes(lambda: 0, samples_max=4)
    for took in range(5):
        phases.merge(took)
        phases.trim()
    assert list(phases.times["merge"]) == [3, 4]


def test_a_node_that_measures_no_ticks_keeps_none():
    phases = PhaseTimes()
    phases.merge(1)
    phases.trim()
    assert not phases.times["merge"]
