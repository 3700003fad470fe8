"""Lets the system counter of arm64 show virtual time.

Each arm64 processor has a counter with a known rate, which one instruction reads.  Some programs, such as recent
versions of Redis and Valkey, take it for their monotonic clock without asking.  Their timers would run in real time.

So in the program's memory, each such instruction becomes a branch to code that reads the clock of `clock_code.py`.
That code must be near, and lies in the rest of the last page of the program's own code.

The counter stays real in a shared library, in code that is made at run time, and if that rest is too small.
"""

from __future__ import annotations

import mmap
import struct
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from harness.backends import elf
from harness.backends.processors import PAGE_BYTES, PROCESSOR
from harness.backends.processors.processor import CounterCode


class Readings(NamedTuple):
    """Those of one segment, and the room behind it.  The places are offsets in the file."""

    instructions: dict[int, bytes]
    room: range


_readings_by_file: dict[tuple[int, ...], list[Readings]] = {}


def counter_patches(executable: Path, clock_at: int) -> dict[int, bytes]:
    """Return the new code by its offset in the file."""
    counter = PROCESSOR.counter
    if counter is None:
        return {}
    status = executable.stat()
    identity = (status.st_dev, status.st_ino, status.st_mtime_ns)
    if identity not in _readings_by_file:
        _readings_by_file[identity] = _search(executable, counter)
    patches: dict[int, bytes] = {}
    for readings in _readings_by_file[identity]:
        patches |= counter.redirect(readings.instructions, readings.room, clock_at)
    return patches


def _search(executable: Path, counter: CounterCode) -> list[Readings]:
    """A segment of code may also have constants that look like instructions.  So only sections of code are searched."""
    found = []
    with (
        executable.open("rb") as file,
        mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content,
        suppress(struct.error),
    ):
        for segment in elf.code_segments(content):
            end = segment.start + segment.size
            instructions = {}
            for section in elf.sections(content):
                if section.flags & elf.SHF_EXECINSTR and segment.start <= section.start < end:
                    within = counter.find_readings(content[section.start : section.start + section.size])
                    instructions.update({section.start + offset: code for offset, code in within.items()})
            if instructions:
                found.append(Readings(instructions, range(end, end + -end % PAGE_BYTES)))
    return found
