"""Lets the system counter of arm64 show virtual time.

Each arm64 processor has a counter with a known rate, which one instruction reads.  Some programs, such as recent
versions of Redis and Valkey, take it for their monotonic clock without asking.  Their timers would run in real time.

So in the program's memory, each such instruction becomes a branch to code that reads the clock of `clock_code.py`.
That code must be near, and lies in the rest of the last page of the program's own code.

The counter stays real in a shared library, in code that is made at run time, and if that rest is too small.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from elftools.common.exceptions import ELFError
from elftools.elf.constants import SH_FLAGS
from elftools.elf.elffile import ELFFile

from harness.backends.elf import code_segments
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
    with executable.open("rb") as file, suppress(ELFError):
        elf = ELFFile(file)
        for segment in code_segments(elf):
            start, end = segment["p_offset"], segment["p_offset"] + segment["p_filesz"]
            instructions = {}
            for section in elf.iter_sections():
                if section["sh_flags"] & SH_FLAGS.SHF_EXECINSTR and start <= section["sh_offset"] < end:
                    within = counter.find_readings(section.data())
                    instructions.update({section["sh_offset"] + offset: code for offset, code in within.items()})
            if instructions:
                found.append(Readings(instructions, range(end, end + -end % PAGE_BYTES)))
    return found
