"""Detects that this machine has run out of disk, memory, files or processes.

Such a run proves nothing about the mesh, so its verdict is unknown and never invalid.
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
"""A node needs a socket for each peer and each client, and files for its database."""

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
    """Return what this machine lacks if `error` shows a shortage, else None."""
    return _SHORTAGE_BY_ERRNO.get(error.errno or 0)


def raise_open_files_limit() -> str | None:
    """Raise the limit of open files if it is too low for a node.  Return one line if this is not possible."""
    allowed, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    if allowed != resource.RLIM_INFINITY and allowed < FILES_MIN:
        wanted = FILES_MIN if most == resource.RLIM_INFINITY else min(FILES_MIN, most)
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, most))
        if wanted < FILES_MIN:
            return f"a process may open {wanted} files here, and a node needs {FILES_MIN} (ulimit -n)"
    return None


def full_disk(directory: Path) -> str | None:
    """Return one line if the disk of `directory` is full, else None."""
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
    """Return how many processes the kernel has killed for lack of memory since its start; 0 if it does not say."""
    try:
        lines = vmstat.read_text().splitlines()
    except OSError:
        return 0
    return next((int(line.split()[1]) for line in lines if line.startswith("oom_kill ")), 0)


class Shortage:
    """What this machine has run out of during one run.  `found` is one line about the first shortage, else None."""

    def __init__(self, kills: Callable[[], int] = oom_kills) -> None:
        self.found: str | None = None
        self._kills = kills
        self._kills_before = kills()

    def check_disk(self, directory: Path | None) -> str | None:
        """Check the disk of `directory`.  Return one line about the first shortage of the run, else None."""
        if self.found is None and directory is not None:
            self.found = full_disk(directory)
        return self.found

    def note_error(self, error: OSError) -> None:
        """Note a shortage if it made a call of the harness fail with `error`."""
        self.found = self.found or shortage_behind(error)

    def note_exit(self, what: str, code: int) -> None:
        """Note a lack of memory if the process `what`, which the harness did not kill, ended by SIGKILL.

        This counts only if the kernel has killed a process for lack of memory during the run.
        """
        if code in _SIGKILL_EXIT_CODES and self._kills() > self._kills_before:
            self.found = self.found or f"this machine has no memory left: the kernel's OOM killer ran, and {what} ended"
