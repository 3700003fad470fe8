"""The numbers and layouts of Linux that several modules need, and the calls that Python does not offer."""

from __future__ import annotations

import ctypes
import os
import struct
from typing import Protocol, cast

from harness.backends.processors import PROCESSOR, PROCESSORS

MICROSECOND, MILLISECOND, SECOND = 10**3, 10**6, 10**9
P_PIDFD = 3
MFD_CLOEXEC = 1
INT, LONG = struct.Struct("<i"), struct.Struct("<q")
TIME = struct.Struct("<qq")
"""A timespec or a timeval: seconds, and nanoseconds or microseconds."""


MISSING_FROM = 1000
"""A call that only another processor has gets a number from here on.  No program makes it, so its handler is idle."""


def _number_all_calls() -> dict[str, int]:
    missing = {name for processor in PROCESSORS.values() for name in processor.calls} - PROCESSOR.calls.keys()
    return {**PROCESSOR.calls, **{name: number for number, name in enumerate(sorted(missing), MISSING_FROM)}}


class _Numbers(Protocol):
    def __getattr__(self, name: str) -> int: ...


NUMBERS = _number_all_calls()
Call = cast("_Numbers", type("Call", (), {name.upper(): number for name, number in NUMBERS.items()}))
"""The same as `Call.READ`, and so on.  It is no enum: in Python 3.11, to name a member costs as much as five calls."""
_NAMES = {number: name for name, number in NUMBERS.items()}

_NO_ARGUMENTS = (0,) * 6
_libc = ctypes.CDLL(None, use_errno=True)
_libc.syscall.restype = ctypes.c_long
_libc.syscall.argtypes = [ctypes.c_long] * (1 + len(_NO_ARGUMENTS))


def system_call(call: int, *arguments: int) -> int:
    """Raises OSError."""
    result: int = _libc.syscall(call, *arguments, *_NO_ARGUMENTS[len(arguments) :])
    if result < 0:
        code = ctypes.get_errno()
        raise OSError(code, f"{name_of(call)}: {os.strerror(code)}")
    return result


def open_pidfd(pid: int) -> int:
    """Builds of Python for an old C library, such as conda's, lack `os.pidfd_open` and its relatives."""
    return system_call(Call.PIDFD_OPEN, pid, 0)


def file_in_memory() -> int:
    """The same builds lack `os.memfd_create`."""
    name = ctypes.create_string_buffer(b"proc")
    return system_call(Call.MEMFD_CREATE, ctypes.addressof(name), MFD_CLOEXEC)


def name_of(number: int) -> str:
    return _NAMES.get(number) or f"number {number}"


def as_int(argument: int) -> int:
    """Return the C `int` in an argument.  The upper half of its register may hold anything."""
    return (argument & 0xFFFFFFFF ^ 0x80000000) - 0x80000000


def failure(code: int) -> OSError:
    return OSError(code, os.strerror(code))


def pack_time(nanoseconds: int, unit: int = 1) -> bytes:
    """Return a timespec, or with the unit MICROSECOND a timeval."""
    seconds, rest = divmod(max(nanoseconds, 0), SECOND)
    return TIME.pack(seconds, rest // unit)
