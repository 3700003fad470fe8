"""Reads the path that a held call names."""

from __future__ import annotations

import os
import re
from typing import NamedTuple

from harness.backends.simulator.lockstep.kernel.abi import as_int
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.vdso import PAGE_BYTES

AT_FDCWD = -100
PATH_BYTES_MAX = 4096
OWN_PROCESS = re.compile(r"^(/proc/self/|/proc/thread-self/|/dev/(?=fd/))")
"""Such a path would lead us to our own descriptors."""


class PathArgument(NamedTuple):
    """Which argument of a call has a path, and which has the directory that a relative path starts from."""

    path: int
    directory: int | None = None


FIRST, SECOND, AT = PathArgument(0), PathArgument(1), PathArgument(1, 0)


def reach(thread: Thread, argument: PathArgument) -> str:
    """Return the path by which we reach the file that the thread means, or "" if it names none."""
    path = _read_string(thread, thread.arguments[argument.path])
    own = f"/proc/{thread.process.pid}"
    if not path or path.startswith("/"):
        return OWN_PROCESS.sub(f"{own}/", path)
    directory = AT_FDCWD if argument.directory is None else as_int(thread.arguments[argument.directory])
    return f"{own}/cwd/{path}" if directory == AT_FDCWD else f"{own}/fd/{directory}/{path}"


def _read_string(thread: Thread, address: int) -> str:
    """Read page by page, because the next one may not exist.  The result is empty if the string is too long."""
    content = b""
    while len(content) < PATH_BYTES_MAX:
        at = address + len(content)
        piece, end, _ = thread.process.memory.read(at, PAGE_BYTES - at % PAGE_BYTES).partition(b"\0")
        content += piece
        if end:
            return os.fsdecode(content)
    return ""
