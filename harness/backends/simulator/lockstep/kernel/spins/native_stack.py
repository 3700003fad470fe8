"""Names the functions on the stack of a thread in machine code, by the symbols of its ELF files (elf(5)).

Few programs keep frame pointers.  So each word on the stack counts that points just behind a call instruction.  The
first name is certain.  A later one may be left over from a call that has returned.
"""

from __future__ import annotations

import ctypes
import mmap
import re
import struct
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from pathlib import Path

from harness.backends.simulator.lockstep.kernel.process import Process
from harness.backends.simulator.lockstep.kernel.procfs import Area, areas_of

STACK_BYTES_MAX = 1 << 15
CALL_BYTES_MAX = 7
ENDS_WITH_A_CALL = re.compile(
    rb"(\xe8.{4}|\xff([\x10-\x17\xd0-\xd7]|[\x14\x50-\x57].|\x54..|[\x15\x90-\x97].{4}))\Z", re.S
)
HEADER = struct.Struct("<32xQQ8xH2xH")  # where the segments and the sections are, and their numbers
SEGMENT = struct.Struct("<IIQQ8xQ16x")  # type, rights, offset, address, size
SECTION = struct.Struct("<4xI16xQQI20x")  # type, offset, size, the section with its names
SYMBOL = struct.Struct("<IB3xQQ")  # name, type, address, size
LOADED, EXECUTABLE, SYMBOL_TABLES, FUNCTION = 1, 1, (2, 11), 2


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
            if ENDS_WITH_A_CALL.search(process.memory.read(word - CALL_BYTES_MAX, CALL_BYTES_MAX)):
                yield word


def _name_of(process: Process, areas: list[Area], address: int) -> str | None:
    """Return the function, or else the file with an address for `addr2line`.  None is for what is no file's code."""
    area = _area_with(areas, address)
    if area is None or not area.inode:
        return None
    # The path is seen from our root.  If the file has none there, it lies below the root of the process.
    for path in (Path(area.name), Path(f"/proc/{process.pid}/root{area.name}")):
        with suppress(OSError, ValueError, IndexError, struct.error), path.open("rb") as file:
            if path.stat().st_ino != area.inode and path == Path(area.name):
                continue
            with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as image:
                linked = _linked_address(image, address - area.start + area.offset)
                if linked is None:
                    return None
                return _function_at(image, linked) or f"{path.name}+{linked:#x}"
    return None


def _linked_address(image: mmap.mmap, offset: int) -> int | None:
    segments_at, _, count, _ = HEADER.unpack_from(image)
    for kind, rights, start, address, size in SEGMENT.iter_unpack(
        image[segments_at : segments_at + count * SEGMENT.size]
    ):
        if kind == LOADED and rights & EXECUTABLE and start <= offset < start + size:
            return int(address + offset - start)
    return None


def _function_at(image: mmap.mmap, address: int) -> str | None:
    _, sections_at, _, count = HEADER.unpack_from(image)
    sections = list(SECTION.iter_unpack(image[sections_at : sections_at + count * SECTION.size]))
    for kind, offset, size, names in sections:
        if kind not in SYMBOL_TABLES:
            continue
        for name_at, symbol_kind, start, length in SYMBOL.iter_unpack(image[offset : offset + size]):
            if start <= address < start + length and symbol_kind & 0xF == FUNCTION:
                begin = sections[names][1] + name_at
                return _demangled(image[begin : image.find(b"\0", begin)])
    return None


def _demangled(name: bytes) -> str:
    """Return a name of C++ without its parameters, if this machine has the library that can read it."""
    if name.startswith(b"_Z"):
        with suppress(OSError):
            demangle = ctypes.CDLL("libstdc++.so.6")["__cxa_demangle"]
            demangle.restype = ctypes.c_char_p  # the few bytes are never freed
            readable = demangle(name, None, None, None) or name
            name = readable.replace(b"(anonymous namespace)::", b"").partition(b"(")[0]
    return name.decode(errors="replace")
