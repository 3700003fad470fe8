"""The clocks that replace those of a program's vDSO.  `backends/processors/` has their machine code.

All clocks show one counter: the monotonic clock, in nanoseconds.  A wall clock adds an offset.  Each reading adds
TICK_NS to the counter.  So no two readings are equal, and a loop that waits for a time by reading the clock comes to
its end.

The counter's lowest bits count the readings since we last set it.  When they overflow, the code makes a held call.  So
a thread that spins and reads the clock, as Go's `Gosched` does, lets the thread run that it waits for.

Code in the vDSO cannot write there.  So the counter lies on the stack, and DATA in front of the code says where.
"""

from __future__ import annotations

import struct
from functools import cache

from harness.backends.processors import PROCESSOR
from harness.backends.vdso import Patch, kernel_image, make_patch

TICK_NS = 1000
"""Programs assume that timestamps in microseconds differ.  On a real machine, the work between them takes longer."""

READINGS_BITS = 10
"""The machine code has this number and TICK_NS built in."""
READINGS_MAX = 1 << READINGS_BITS

DATA = struct.Struct("<Qq")
"""The address of the counter, and the wall clock's offset from the monotonic clock."""


@cache
def clock_patch() -> Patch:
    """Raises OSError."""
    return make_patch(kernel_image(), bytes(DATA.size), PROCESSOR.virtual_clocks)
