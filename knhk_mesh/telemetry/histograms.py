"""Converts phase times to HdrHistograms (Gil Tene) with a precision of three digits, for `GET /ticks`.

`record_value` takes about four ticks for each value.  Here numpy computes the positions of all values in the
histogram's array of counts at once, in a fiftieth of that time.  But the import of numpy takes 0.1 s, so it serves
only for many values.
"""

from __future__ import annotations

from array import array
from typing import Any

LOWEST_NS = 1
HIGHEST_NS = 3_600_000_000_000
DIGITS = 3
_SUB_BUCKET_BITS = 11  # 2 * 10^3 sub-buckets, rounded up to a power of two
_MANTISSA_BITS, _EXPONENT_BIAS = 52, 1022  # an integer of n bits is a double with the exponent 1022 + n
_MANY = 20_000
_AT_ONCE = 1 << 14  # so many values stay in a processor's cache through all steps


def histogram_of(times: array[int]) -> Any:
    """An `hdrh.histogram.HdrHistogram` of these durations (ns).  Durations above an hour count as an hour."""
    from hdrh.histogram import HdrHistogram

    histogram = HdrHistogram(LOWEST_NS, HIGHEST_NS, DIGITS)
    if len(times) >= _MANY:
        _record_at_once(histogram, times)
    else:
        for duration in times:
            histogram.record_value(min(duration, HIGHEST_NS))
    return histogram


def _record_at_once(histogram: Any, times: array[int]) -> None:
    import numpy

    counts = numpy.frombuffer(histogram.counts, dtype=numpy.int64)
    whole = numpy.minimum(numpy.array(times, dtype=numpy.int64), HIGHEST_NS)
    for first in range(0, len(whole), _AT_ONCE):
        values = whole[first : first + _AT_ONCE]
        bits = (values.astype(numpy.float64).view(numpy.int64) >> _MANTISSA_BITS) - _EXPONENT_BIAS
        bucket = numpy.maximum(bits - _SUB_BUCKET_BITS, 0)
        found = numpy.bincount((bucket << (_SUB_BUCKET_BITS - 1)) + (values >> bucket))
        counts[: len(found)] += found
    histogram.total_count = len(whole)
    histogram.min_value, histogram.max_value = int(whole.min()), int(whole.max())
