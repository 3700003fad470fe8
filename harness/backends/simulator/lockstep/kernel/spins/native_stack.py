"""Names the functions on the stack of a thread in machine code, by the symbols of its ELF files (elf(5)).

Few programs keep frame pointers.  So each word on the stack counts that points just behind a call instruction.  The
first name is certain.  A later one may be left over from a call that has returned.
"""

from __future__ import annotations

import ctypes
import mmap
import struct
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from pathlib import Path

from harness.backends import elf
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
    for segment in elf.code_segments(image):
        if 0 <= offset - segment.start < segment.size:
            return segment.address + offset - segment.start
    return None


def _function_at(image: mmap.mmap, address: int) -> str | None:
    for function in elf.functions(image):
        if 0 <= address - function.address < function.size:
            return _demangled(function.name)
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
