"""What all operations of futex(2) share: their flags, and which word they mean."""

from __future__ import annotations

from collections.abc import Hashable
from typing import NamedTuple

from harness.backends.simulator.lockstep.kernel import procfs
from harness.backends.simulator.lockstep.kernel.process import Process

PRIVATE, ON_WALL_CLOCK = 128, 256
OPERATION_BITS = PRIVATE - 1


class SharedWord(NamedTuple):
    """Processes may have one piece of shared memory at different addresses."""

    inode: int
    offset: int


def key_of(process: Process, address: int, flags: int) -> Hashable:
    """Return a value that is equal for all calls that mean the same word."""
    if not flags & PRIVATE:
        for area in procfs.areas_of(process.pid):
            if area.is_shared and area.start <= address < area.end:
                return SharedWord(area.inode, area.offset + address - area.start)
    return (process, address)
