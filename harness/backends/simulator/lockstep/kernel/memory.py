"""The memory of one process: the arguments of its calls, its clock, and what a new program must not see."""

from __future__ import annotations

import errno
import os
import struct
from pathlib import Path
from random import Random

from harness.backends.processors import PROCESSOR
from harness.backends.simulator.lockstep.kernel.abi import LONG, SECOND, TIME, failure
from harness.backends.simulator.lockstep.kernel.clock_code import (
    DATA,
    READINGS_BITS,
    READINGS_MAX,
    clock_patch,
)
from harness.backends.simulator.lockstep.kernel.go_code import environment_patches, go_patches, is_go
from harness.backends.simulator.lockstep.kernel.procfs import Area, areas_of
from harness.backends.simulator.lockstep.kernel.system_counter import counter_patches
from harness.backends.vdso import AT_SYSINFO_EHDR

AT_RANDOM, AT_RANDOM_BYTES = 25, 16
"""The kernel gives each new program random bytes.  Go seeds its maps and its scheduler from them."""


class Memory:
    """`read` and `write` raise OSError with EFAULT, as the call would fail that was given such an address."""

    def __init__(self, pid: int, parent: Memory | None = None) -> None:
        self._pid = pid
        self._fd = os.open(f"/proc/{pid}/mem", os.O_RDWR)
        self._counter_at: int = parent._counter_at if parent else 0
        self._data_at: int = parent._data_at if parent else 0
        self._wall_offset: int | None = None
        self.is_go = False

    @property
    def syscall_at(self) -> int:
        """The address of an instruction `syscall` in which a thread can be parked, or 0 if there is none."""
        if not self._data_at or PROCESSOR.parking_call_at is None:
            return 0
        return self._data_at + DATA.size + PROCESSOR.parking_call_at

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

    def set_clock(self, monotonic: int, wall_offset: int, readings: int = READINGS_MAX) -> None:
        """The last of the next `readings` readings makes a held call."""
        if not self._counter_at:
            return
        os.pwrite(self._fd, LONG.pack((monotonic << READINGS_BITS) + READINGS_MAX - readings), self._counter_at)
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
        self._patch_code(areas, random)
        if self.is_go:
            self._patch_go_environment(vector[AT_RANDOM], stack.end)
        return True

    def _patch_code(self, areas: list[Area], random: Random) -> None:
        executable = Path(f"/proc/{self._pid}/exe")
        patches = go_patches(executable, random) | counter_patches(executable, self._counter_at)
        self.is_go = is_go(executable)
        name = str(executable.readlink())
        for offset, code in patches.items():
            for area in areas:
                if area.name == name and area.is_code and 0 <= offset - area.offset < area.end - area.start:
                    self.write(area.start + offset - area.offset, code)

    def _patch_go_environment(self, start: int, end: int) -> None:
        """The strings of the environment lie between these addresses."""
        executable = Path(f"/proc/{self._pid}/exe")
        for offset, text in environment_patches(executable, self.read(start, end - start)).items():
            self.write(start + offset, text)
