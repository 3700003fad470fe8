"""Names the functions on the stack of a thread in machine code, by the symbols of its ELF files (elf(5)).

Few programs keep frame pointers.  So each word on the stack counts that points just behind a call instruction.  The
first name is certain.  A later one may be left over from a call that has returned.
"""

from __future__ import annotations

import ctypes
import struct
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from itertools import islice
from pathlib import Path

from elftools.common.exceptions import ELFError
from elftools.elf.elffile import ELFFile
from elftools.elf.segments import Segment

from harness.backends.elf import code_segments, functions_in
from harness.backends.processors import PROCESSOR
from harness.backends.simulator.lockstep.kernel.process import Process
from harness.backends.simulator.lockstep.kernel.procfs import Area, areas_of

STACK_BYTES_MAX = 1 << 15
CALL_BYTES_MAX = 7


def native_frames(process: Process, rip: int, rsp: int, count: int) -> list[str]:
    """Return up to `count` names, the innermost first.  Raises OSError."""
    areas = areas_of(process.pid)
    callers = (_name_of(process, areas, address - 1) for address in _return_addresses(process, areas, rsp))
    return [_name_of(process, areas, rip) or f"{rip:#x}", *islice(filter(None, callers), count - 1)]


def _area_with(areas: list[Area], address: int) -> Area | None:
    return next((area for area in areas if area.start <= address < area.end), None)


def _return_addresses(process: Process, areas: list[Area], rsp: int) -> Iterator[int]:
    stack = _area_with(areas, rsp)
    size = min(stack.end - rsp, STACK_BYTES_MAX) // 8 * 8 if stack else 0
    for (word,) in struct.iter_unpack("<Q", process.memory.read(rsp, size)):
        with suppress(OSError):
            if PROCESSOR.ends_with_a_call.search(process.memory.read(word - CALL_BYTES_MAX, CALL_BYTES_MAX)):
                yield word


def _name_of(process: Process, areas: list[Area], address: int) -> str | None:
    """Return the function, or else the file with an address for `addr2line`.  None is for what is no file's code."""
    area = _area_with(areas, address)
    if area is None or not area.inode:
        return None
    # The path is seen from our root.  If the file has none there, it lies below the root of the process.
    for path in (Path(area.name), Path(f"/proc/{process.pid}/root{area.name}")):
        with suppress(OSError, ELFError):
            if path.stat().st_ino != area.inode and path == Path(area.name):
                continue
            return _name_in(path, area.inode, address - area.start + area.offset)
    return None


def _name_in(path: Path, inode: int, offset: int) -> str | None:
    segments, functions = _code_of(path, inode)
    for segment in segments:
        if 0 <= offset - segment["p_offset"] < segment["p_filesz"]:
            address = segment["p_vaddr"] + offset - segment["p_offset"]
            name = next((name for name, addresses in functions if address in addresses), None)
            return _demangled(name.encode()) if name else f"{path.name}+{address:#x}"
    return None


@cache
def _code_of(path: Path, inode: int) -> tuple[list[Segment], list[tuple[str, range]]]:
    """A large table of symbols takes seconds to read.  `inode` is only a part of the cache's key."""
    with path.open("rb") as file:
        elf = ELFFile(file)
        return code_segments(elf), list(functions_in(elf))


def _demangled(name: bytes) -> str:
    """Return a name of C++ without its parameters, if this machine has the library that can read it."""
    if name.startswith(b"_Z"):
        with suppress(OSError):
            demangle = ctypes.CDLL("libstdc++.so.6")["__cxa_demangle"]
            demangle.restype = ctypes.c_char_p  # the few bytes are never freed
            readable = demangle(name, None, None, None) or name
            name = readable.replace(b"(anonymous namespace)::", b"").partition(b"(")[0]
    return name.decode(errors="replace")
