"""Replaces functions of a process's vDSO by machine code of the caller.

The vDSO is a small library that the kernel maps into each program (vdso(7)).  The C library, Go and static programs all
read their clocks through it.  A write to /proc/PID/mem gives the process a private copy of the page, so no other
process is changed.  Threads share that copy, a fork inherits it, and an exec gets the kernel's original again.

    start of the vDSO                                                             end of its last page
    | headers | jmp, rest of a function | jmp, rest of a function | not loaded ... | the caller's code |

All 64-bit processes have the same vDSO, each at its own address.  So a `Patch` is made once, from this process's vDSO,
and has only relative addresses.

A jump replaces several short instructions.  A thread that has run only the first of them would go on in the middle of
the jump.  So `install` needs a process that stands still, with no thread at such a place: see `is_safe_at`.
"""

from __future__ import annotations

import errno
import os
import struct
from collections.abc import Mapping
from functools import cache
from io import BytesIO
from pathlib import Path
from typing import NamedTuple, Self

from elftools.elf.constants import SH_FLAGS
from elftools.elf.elffile import ELFFile

from harness.backends.elf import functions_in
from harness.backends.processors import PAGE_BYTES, PROCESSOR, why_unknown

AT_SYSINFO_EHDR = 33
"""The entry of the auxiliary vector with the address of the vDSO (getauxval(3))."""
CODE_ALIGNMENT = 16
HEADER_BYTES = 64


class Unsupported(OSError):
    """This machine or this process has no vDSO that can be patched.  The message is one line."""


class Image(NamedTuple):
    """The kernel's vDSO.  `functions` has the place of each by its name without the prefix, such as "time"."""

    header: bytes
    functions: dict[str, range]
    unused: range


class Patch(NamedTuple):
    """What to write, by its distance from the start of the vDSO."""

    code_at: int
    code: bytes
    jumps: dict[int, bytes]

    def writes(self) -> list[tuple[int, bytes]]:
        """The code comes first, so that no jump ever leads nowhere."""
        return [(self.code_at, self.code), *self.jumps.items()]


def address_in(pid: int | str) -> int | None:
    """Return where the process has its vDSO.  None if it has none, as in the middle of an exec."""
    vector = Path(f"/proc/{pid}/auxv").read_bytes()
    whole_entries = vector[: len(vector) // 16 * 16]
    address: int | None = dict(struct.iter_unpack("<QQ", whole_entries)).get(AT_SYSINFO_EHDR)
    return address


@cache
def kernel_image() -> Image:
    """Raises OSError."""
    if problem := why_unknown():
        raise Unsupported(f"{problem}, and not Linux on x86-64 or arm64")
    start = address_in("self")
    if start is None:
        raise Unsupported("this kernel gives programs no vDSO")
    maps = Path("/proc/self/maps").read_text().splitlines()
    end = next(int(line.split()[0].partition("-")[2], 16) for line in maps if line.startswith(f"{start:x}-"))
    with Path("/proc/self/mem").open("rb", buffering=0) as memory:
        return parse(os.pread(memory.fileno(), end - start, start))


def parse(content: bytes) -> Image:
    """Read the file of a vDSO.  It is mapped as it is, so a place in the file is also a place in memory."""
    elf = ELFFile(BytesIO(content))
    prefix = PROCESSOR.vdso_prefix
    functions = {name.removeprefix(prefix): place for name, place in functions_in(elf) if name.startswith(prefix)}
    if not functions:
        raise Unsupported("this kernel's vDSO has no table of symbols")
    # Only a debugger reads what follows the loaded sections.
    loaded = (section for section in elf.iter_sections() if section["sh_flags"] & SH_FLAGS.SHF_ALLOC)
    loaded_end = max(section["sh_offset"] + section["sh_size"] for section in loaded)
    mapped_end = len(content) + -len(content) % PAGE_BYTES
    return Image(content[:HEADER_BYTES], functions, range(loaded_end, mapped_end))


def make_patch(image: Image, data: bytes, functions: Mapping[str, bytes]) -> Patch:
    """The code is `data`, and then the `functions`.  Each replaces the kernel's function of its name, if there is one.

    The code must work at any address, and cannot write to itself.  Raises Unsupported.
    """
    code = data + b"".join(functions.values())
    code_at = (image.unused.stop - len(code)) // CODE_ALIGNMENT * CODE_ALIGNMENT
    if code_at not in image.unused:
        raise Unsupported(f"this kernel's vDSO has room for {len(image.unused)} bytes, and {len(code)} are needed")
    jumps = {}
    entry = code_at + len(data)
    for name, function in functions.items():
        if (original := image.functions.get(name)) is not None:
            jumps[original.start] = PROCESSOR.jump(entry - original.start, len(original))
        entry += len(function)
    return Patch(code_at, code, jumps)


class Vdso:
    """The vDSO of the program that a process runs now.  All methods raise OSError.

    After an exec or the end of the process, they raise ProcessLookupError.  They never reach another process that gets
    the same id, because the open file belongs to the memory and not to the id.
    """

    def __init__(self, pid: int) -> None:
        self._memory = Path(f"/proc/{pid}/mem").open("r+b", buffering=0)  # noqa: SIM115 (closed by __exit__)
        try:
            start = address_in(pid)
            if start is None:
                raise _replaced()
            self._start = start
            if self.read(0, HEADER_BYTES) != kernel_image().header:
                raise Unsupported(f"process {pid} has another vDSO, as a 32-bit program has")
        except OSError:
            self._memory.close()
            raise

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._memory.close()

    def read(self, place: int, size: int) -> bytes:
        content = os.pread(self._memory.fileno(), size, self._start + place)
        if len(content) < size:
            raise _replaced()
        return content

    def write(self, place: int, content: bytes) -> None:
        if os.pwrite(self._memory.fileno(), content, self._start + place) < len(content):
            raise _replaced()

    def has(self, patch: Patch) -> bool:
        return all(self.read(place, len(jump)) == jump for place, jump in patch.jumps.items())

    def is_safe_at(self, patch: Patch, instruction: int) -> bool:
        """Return whether a thread that stands at this address can go on after `install`."""
        return not any(0 < instruction - self._start - place < len(jump) for place, jump in patch.jumps.items())

    def install(self, patch: Patch) -> None:
        for place, content in patch.writes():
            self.write(place, content)


def _replaced() -> ProcessLookupError:
    return ProcessLookupError(errno.ESRCH, "the process has ended, or runs another program")
