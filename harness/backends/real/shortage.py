"""Detects that this machine has run out of disk space, memory, file descriptors or processes.

Nodes then fail through no fault of their own.  Such a run proves nothing about the system under test, so its verdict
must be unknown, and never invalid.

The local and Docker backends keep one `Shortage` for each run.  They let it check the disk, and tell it about failed
system calls and unexpected exits.  If it has found something, they abort the run with its message.
"""

from __future__ import annotations

import errno
import os
import resource
import signal
from collections.abc import Callable
from pathlib import Path

FREE_BYTES_MIN = 8 * 1024 * 1024
"""A disk with less free space than this counts as full, because nodes do not write single bytes."""

FILES_MIN = 256
"""The minimum limit of open files.  A node needs a socket for each peer and client, and files for its database."""

_SHORTAGE_BY_ERRNO = {
    errno.ENOSPC: "the disk is full",
    errno.EDQUOT: "the disk quota is used up",
    errno.EMFILE: "the harness has no file descriptor left (ulimit -n)",
    errno.ENFILE: "no file can be opened any more",
    errno.EAGAIN: "no process can be started any more (ulimit -u)",
    errno.ENOMEM: "no memory is left",
}
_SIGKILL_EXIT_CODES = (-signal.SIGKILL, 128 + signal.SIGKILL)
"""Exit codes after SIGKILL: of the process itself, and of a shell that started it."""


def shortage_behind(error: OSError) -> str | None:
    """Return a description of the shortage that has caused `error`, or None if it has another cause."""
    return _SHORTAGE_BY_ERRNO.get(error.errno or 0)


def raise_open_files_limit() -> str | None:
    """Raise this process's limit of open files to FILES_MIN, if it is lower.  The nodes inherit the limit.

    Return an error message if the hard limit does not allow that, or else None.
    """
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft != resource.RLIM_INFINITY and soft < FILES_MIN:
        wanted = FILES_MIN if hard == resource.RLIM_INFINITY else min(FILES_MIN, hard)
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
        if wanted < FILES_MIN:
            return f"a process may open {wanted} files here, and a node needs {FILES_MIN} (ulimit -n)"
    return None


def full_disk(directory: Path) -> str | None:
    """Return an error message if the disk of `directory` has no space or no inodes left, or else None."""
    try:
        disk = os.statvfs(directory)
    except OSError:
        return None
    free = disk.f_bavail * disk.f_frsize
    if free < FREE_BYTES_MIN:
        return f"the disk of {directory} is full: {free / 1e6:.1f} MB are free, {FREE_BYTES_MIN / 1e6:.1f} are needed"
    if disk.f_files and not disk.f_favail:
        return f"the disk of {directory} is full: it has no inode left"
    return None


def oom_kills(vmstat: Path = Path("/proc/vmstat")) -> int:
    """Return how many processes the kernel's OOM killer has killed since boot, or 0 if that is unknown."""
    try:
        lines = vmstat.read_text().splitlines()
    except OSError:
        return 0
    return next((int(line.split()[1]) for line in lines if line.startswith("oom_kill ")), 0)


class Shortage:
    """Remembers the first shortage of one run.  `kills` returns the OOM killer's count."""

    def __init__(self, kills: Callable[[], int] = oom_kills) -> None:
        self.found: str | None = None
        """One line about the first shortage, or None if there was none."""
        self._kills = kills
        self._kills_before = kills()

    def check_disk(self, directory: Path | None) -> str | None:
        """Check whether the disk of `directory` is full, and return `found`."""
        if self.found is None and directory is not None:
            self.found = full_disk(directory)
        return self.found

    def note_error(self, error: OSError) -> None:
        """Record a shortage if one has caused `error` in a system call of the harness."""
        self.found = self.found or shortage_behind(error)

    def note_exit(self, process_name: str, code: int) -> None:
        """Record a lack of memory if the OOM killer explains the exit of a process that the harness did not kill.

        It does if the process died of SIGKILL, and the OOM killer has run during this run.
        """
        if code in _SIGKILL_EXIT_CODES and self._kills() > self._kills_before:
            self.found = (
                self.found or f"this machine has no memory left: the kernel's OOM killer ran, and {process_name} ended"
            )
