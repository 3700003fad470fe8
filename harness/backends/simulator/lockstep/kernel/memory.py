"""The memory of one process: the arguments of its calls, its clock, and what a new program must not see."""

from __future__ import annotations

import errno
import os
import struct
from pathlib import Path
from random import Random

from harness.backends.simulator.lockstep.kernel.abi import LONG, SECOND, TIME, failure
from harness.backends.simulator.lockstep.kernel.clock_code import DATA, READINGS_BITS, clock_patch
from harness.backends.simulator.lockstep.kernel.procfs import Area, areas_of
from harness.backends.vdso import AT_SYSINFO_EHDR, PAGE_BYTES

AT_RANDOM, AT_RANDOM_BYTES = 25, 16
"""The kernel gives each new program random bytes.  Go seeds its maps and its scheduler from them."""

GO_NOTE = b"Go\0\0"
GO_RUNTIME_WITHIN_BYTES = 1 << 22
RDTSCP, RDTSC = bytes.fromhex("0f01f9"), bytes.fromhex("0f31")
"""Go has used the first since version 1.18."""
AFTER_THE_READING = bytes.fromhex("48c1e220 4801d0 4889442408 c3")  # shl rdx, 32; add rax, rdx; store; ret
MOV_EAX, TWO_NOPS = b"\xb8", b"\x90\x90"

_cputicks_by_file: dict[tuple[int, ...], int | None] = {}


class Memory:
    """`read` and `write` raise OSError with EFAULT, as the call would fail that was given such an address."""

    def __init__(self, pid: int, parent: Memory | None = None) -> None:
        self._pid = pid
        self._fd = os.open(f"/proc/{pid}/mem", os.O_RDWR)
        self._counter_at: int = parent._counter_at if parent else 0
        self._data_at: int = parent._data_at if parent else 0
        self._wall_offset: int | None = None
        self.is_go = False

    def close(self) -> None:
        os.close(self._fd)
        self._fd, self._counter_at = -1, 0

    def read(self, address: int, size: int) -> bytes:
        try:
            content = os.pread(self._fd, size, address)
        except (OSError, OverflowError):
            raise failure(errno.EFAULT) from None
        if len(content) < size:
            raise failure(errno.EFAULT)
        return content

    def write(self, address: int, content: bytes) -> None:
        try:
            os.pwrite(self._fd, content, address)
        except (OSError, OverflowError):
            raise failure(errno.EFAULT) from None

    def read_time(self, address: int, unit: int = 1) -> int:
        """Return the nanoseconds of a timespec, or with the unit MICROSECOND of a timeval."""
        seconds, rest = TIME.unpack(self.read(address, TIME.size))
        if seconds < 0 or not 0 <= rest * unit < SECOND:
            raise failure(errno.EINVAL)
        return int(seconds * SECOND + rest * unit)

    def read_clock(self) -> int:
        """Return the monotonic clock, or 0 if the process has none, or has ended."""
        if not self._counter_at:
            return 0
        return int.from_bytes(os.pread(self._fd, LONG.size, self._counter_at), "little") >> READINGS_BITS

    def set_clock(self, monotonic: int, wall_offset: int) -> None:
        if not self._counter_at:
            return
        os.pwrite(self._fd, LONG.pack(monotonic << READINGS_BITS), self._counter_at)
        if wall_offset != self._wall_offset:
            self._wall_offset = wall_offset
            os.pwrite(self._fd, DATA.pack(self._counter_at, wall_offset), self._data_at)

    def take_over(self, random: Random) -> bool:
        """Give a new program our clock and our random bytes.  Return False if it has them already.

        The program stands in its first held call.  No runtime reads a clock or uses the bytes before that.
        """
        vector = dict(struct.iter_unpack("<QQ", Path(f"/proc/{self._pid}/auxv").read_bytes()))
        vdso, patch = vector[AT_SYSINFO_EHDR], clock_patch()
        if all(self.read(vdso + place, len(jump)) == jump for place, jump in patch.jumps.items()):
            return False
        for place, content in patch.writes():
            self.write(vdso + place, content)
        self.write(vector[AT_RANDOM], random.randbytes(AT_RANDOM_BYTES))
        areas = areas_of(self._pid)
        stack = next(area for area in areas if area.start <= vector[AT_RANDOM] < area.end)
        self._counter_at = stack.end - LONG.size  # the kernel leaves this word empty, and nobody uses it
        self._data_at = vdso + patch.code_at
        self._stop_go_cputicks(areas, random)
        return True

    def _stop_go_cputicks(self, areas: list[Area], random: Random) -> None:
        """Go reads the processor's cycle counter, and before version 1.22 seeds `select` from it.

        We replace the two instructions after the reading, because the function's second path jumps to them.
        """
        executable = Path(f"/proc/{self._pid}/exe")
        offset = _find_go_cputicks(executable)
        if offset is None:
            return
        self.is_go = True
        name = str(executable.readlink())
        for area in areas:
            if area.name == name and 0 <= offset - area.offset < area.end - area.start:
                constant = (random.getrandbits(32) | 1).to_bytes(4, "little")
                self.write(area.start + offset - area.offset, MOV_EAX + constant + TWO_NOPS)


def _find_go_cputicks(executable: Path) -> int | None:
    status = executable.stat()
    identity = (status.st_dev, status.st_ino, status.st_mtime_ns)
    if identity not in _cputicks_by_file:
        with executable.open("rb") as file:
            content = file.read(PAGE_BYTES)
            if GO_NOTE in content:
                content += file.read(GO_RUNTIME_WITHIN_BYTES)
        _cputicks_by_file[identity] = _end_of_reading(content)
    return _cputicks_by_file[identity]


def _end_of_reading(code: bytes) -> int | None:
    for reading in (RDTSCP, RDTSC):
        offset = code.find(reading + AFTER_THE_READING)
        if offset >= 0:
            return offset + len(reading)
    return None
