"""Reads the path that a held call names."""

from __future__ import annotations

import os
import re
from contextlib import suppress
from typing import NamedTuple

from harness.backends.processors import PAGE_BYTES
from harness.backends.simulator.lockstep.kernel.abi import LONG, Call, as_int
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.root import Root

AT_FDCWD, AT_SYMLINK_NOFOLLOW, AT_EMPTY_PATH = -100, 0x100, 0x1000
PATH_BYTES_MAX = 4096
OWN_PROCESS = re.compile(r"^(/proc/self/|/proc/thread-self/|/dev/(?=fd/))")
"""Such a path would lead us to our own descriptors."""


class PathArgument(NamedTuple):
    """Which argument of a call has a path, and which has the directory that a relative path starts from."""

    path: int
    directory: int | None = None


FIRST, SECOND, AT = PathArgument(0), PathArgument(1), PathArgument(1, 0)
OPENS: dict[int, PathArgument] = {Call.OPEN: FIRST, Call.CREAT: FIRST, Call.OPENAT: AT, Call.OPENAT2: AT}


def flags_of_open(thread: Thread) -> int:
    if thread.number == Call.CREAT:
        return os.O_CREAT | os.O_WRONLY | os.O_TRUNC
    flags = thread.arguments[OPENS[thread.number].path + 1]
    if thread.number == Call.OPENAT2:  # the argument is the address of a structure that begins with the flags
        (flags,) = LONG.unpack(thread.process.memory.read(flags, LONG.size))
    return flags


def read_path(thread: Thread, argument: PathArgument) -> str:
    """Return the path as the thread has written it, or "" if it names none."""
    address = thread.arguments[argument.path]
    return _read_string(thread, address) if address else ""


def reach(thread: Thread, argument: PathArgument, *, follows: bool = False) -> str:
    """Return the path by which we reach the file that the thread means, or "" if there is no such way.

    A link in a container means another file to us.  So there it matters whether the call `follows` a last link.
    """
    process = thread.process
    if process.container is not None:
        return _reach_in(*inner_path(thread, argument), follows=follows)
    path = read_path(thread, argument)
    if not path:
        return ""
    if not path.startswith("/"):
        return f"{_outer_start_of(thread, argument)}/{path}"
    path = OWN_PROCESS.sub(f"/proc/{process.pid}/", path)
    return process.folders.outer_of(path) if process.folders else path


def reach_as_mounted(thread: Thread, argument: PathArgument, *, follows: bool) -> str:
    """As `reach`, but through the mounts of a container, which may be read-only."""
    if thread.process.container is None:
        return reach(thread, argument)
    root, inner = inner_path(thread, argument)
    try:
        return inner and root.outer_of(inner, follows=follows)
    except OSError:
        return ""


def inner_path(thread: Thread, argument: PathArgument) -> tuple[Root, str]:
    """Return a root in the thread's container, and the absolute path below it.  The path is "" if there is none."""
    container, root = thread.process.container, thread.process.root
    assert container is not None and root is not None
    path = read_path(thread, argument)
    if not path or path.startswith("/"):
        return root, path
    try:
        outer_start = os.readlink(_start_of(thread, argument))  # noqa: PTH115
    except OSError:
        return root, ""
    if root.inner_of(outer_start) is None:  # a directory stays open after a `chroot` has left it outside
        root = container.root
    start = root.inner_of(outer_start)
    return root, "" if start is None else f"{start}/{path}"


def _reach_in(root: Root, inner: str, *, follows: bool) -> str:
    """A file of a volume is reached on its disk."""
    try:
        return inner and root.source_of(root.outer_of(inner, follows=follows))
    except OSError:
        return ""


def _start_of(thread: Thread, argument: PathArgument) -> str:
    """Return a link to the directory from which a relative path starts."""
    directory = AT_FDCWD if argument.directory is None else as_int(thread.arguments[argument.directory])
    return link_to(thread, directory)


def _outer_start_of(thread: Thread, argument: PathArgument) -> str:
    """As `_start_of`, but with our path of the machine's own folders, because the link has the program's path."""
    link, folders = _start_of(thread, argument), thread.process.folders
    with suppress(OSError):
        if folders and (outer := folders.outer_of(os.readlink(link))).startswith(folders.prefixes):  # noqa: PTH115
            return outer
    return link


def link_to(thread: Thread, descriptor: int) -> str:
    own = f"/proc/{thread.process.pid}"
    return f"{own}/cwd" if descriptor == AT_FDCWD else f"{own}/fd/{descriptor}"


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
