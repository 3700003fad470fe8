"""Two changes to the machine code of Go's runtime, in a program's memory.  Its file stays as it is.

The cycle counter.  On x86-64, Go reads the processor's cycle counter, and before version 1.22 seeds `select` from it.
We replace the result with a constant.

The background sweeper.  After a collection, `bgsweep` frees memory until none is left to free.  It then loops until
each other thread has finished the piece that it was sweeping.  That loop has no system call and reads no clock.  With
GOMAXPROCS above 1, the other thread may be one that we hold, and the loop would never end.  So the sweeper goes to
sleep as soon as nothing is left for it.  The next collection wakes it as usual.  With one processor, no other thread
can be sweeping at that moment, and the change has no effect.

Both places are found by their instructions, so a program needs no symbols.

A runtime whose sweeper we do not find may have other such loops: before version 1.17, the scheduler spins too.  So
that program keeps one processor, even if the plan has more.  A GOMAXPROCS that the user has set stays as it is.
"""

from __future__ import annotations

import re
from pathlib import Path
from random import Random
from typing import NamedTuple

from harness.backends.processors import PROCESSOR

GO_NOTE = b"Go\0\0"
GO_NOTE_WITHIN_BYTES = 4096
GO_RUNTIME_WITHIN_BYTES = 1 << 22

PLANNED_PROCESSORS = re.compile(rb"(?<=\0GOMAXPROCS=)0\d\d(?=\0)")
"""The leading zero tells a plan's value from a user's."""


class Places(NamedTuple):
    """Offsets in a program's file.  `sweeper` has the new code for its jump, or is empty."""

    is_go: bool
    after_cycle_counter: int | None
    sweeper: dict[int, bytes]


NOT_GO = Places(is_go=False, after_cycle_counter=None, sweeper={})
_places_by_file: dict[tuple[int, ...], Places] = {}


def is_go(executable: Path) -> bool:
    return _places_in(executable).is_go


def go_patches(executable: Path, random: Random) -> dict[int, bytes]:
    """Return the new code by its offset in the file.  A program in another language gets none."""
    places = _places_in(executable)
    patches = dict(places.sweeper)
    if places.after_cycle_counter is not None and PROCESSOR.go.constant_cycles:
        patches[places.after_cycle_counter] = PROCESSOR.go.constant_cycles(random.getrandbits(32) | 1)
    return patches


def processors_variable(count: int) -> dict[str, str]:
    return {"GOMAXPROCS": f"{count:03}"}


def environment_patches(executable: Path, environment: bytes) -> dict[int, bytes]:
    """Return the changes to a Go program's environment by their offsets.  The runtime has not read it yet."""
    if _places_in(executable).sweeper:
        return {}
    return {match.start(): b"001" for match in PLANNED_PROCESSORS.finditer(environment)}


def _places_in(executable: Path) -> Places:
    status = executable.stat()
    identity = (status.st_dev, status.st_ino, status.st_mtime_ns)
    if identity not in _places_by_file:
        _places_by_file[identity] = _search(executable)
    return _places_by_file[identity]


def _search(executable: Path) -> Places:
    with executable.open("rb") as file:
        code = file.read(GO_NOTE_WITHIN_BYTES)
        if GO_NOTE not in code:
            return NOT_GO
        code += file.read(GO_RUNTIME_WITHIN_BYTES)
    if not PROCESSOR.go.cycle_counters:
        return Places(is_go=True, after_cycle_counter=None, sweeper=_sweepers_patch(code))
    for pattern in PROCESSOR.go.cycle_counters:
        if reading := pattern.search(code):
            runtime = code[: reading.start()]  # the linker puts the runtime's assembly behind its Go code
            return Places(is_go=True, after_cycle_counter=reading.start("place"), sweeper=_sweepers_patch(runtime))
    return NOT_GO


def _sweepers_patch(code: bytes) -> dict[int, bytes]:
    """Return nothing unless exactly one place fits."""
    jumps = [match.start("place") for match in PROCESSOR.go.sweepers_test.finditer(code)]
    if len(jumps) != 1:
        return {}
    return {jumps[0]: bytes([PROCESSOR.go.jump_if_below(code[jumps[0]])])}
