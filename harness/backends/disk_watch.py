"""Tells a node's set-up from its work, for a disk that can lose power.

The set-up is all that is written until the node is first ready on an empty disk.  It is flushed, because a power loss
shall take recent writes, and not the installation.  Only a change while the node is ready shows that the subject uses
the disk.  So a pid file or a configuration does not count, even if each start writes it again.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from itertools import chain
from pathlib import Path

UNUSED = "disk-unused"
"""The event, at the end of a run, of a node that has lost power and has never written to its disk.

In the simulator, all nodes get it also after plain kills, if none has written."""
IDLE = "disk-idle"
"""The event, at the end of a run with faults of disks, of a node that has never written although another node has."""
OUTSIDE = "wrote-outside"
"""The event, at the end of a run, of a node that has written outside of its disk, or that could have done so unseen."""
UNSEEN = "disk-unseen"
"""The event, at the end of a run in which a fault waits for a node's write, if the backend cannot see its writes."""


def idle_disks(written: Mapping[int, bool]) -> list[int]:
    """Return the nodes that get the event IDLE.  `written` has the disks that were watched."""
    if not any(written.values()):
        return []
    return [node for node in sorted(written) if not written[node]]


class DiskWatch:
    """Watches the `directories` of one disk.  `flush` makes all writes to them durable."""

    def __init__(self, directories: Sequence[Path], flush: Callable[[], None]) -> None:
        self._directories, self._flush = directories, flush
        self._installed = self._written = False
        self._when_ready: dict[str, tuple[int, int]] | None = None

    @property
    def is_installed(self) -> bool:
        """Whether the node has been ready since its disk was empty."""
        return self._installed

    @property
    def awaits_ready(self) -> bool:
        """Whether `ready` has work to do in this life of the node."""
        return self._when_ready is None and not (self._installed and self._written)

    def ready(self) -> None:
        """Call this when the node has started."""
        if self.awaits_ready:
            listing = _listing(self._directories)
            self._flush()
            self._installed, self._when_ready = True, listing

    def note_write(self) -> None:
        """For a disk that sees each write.  One through a memory map may leave the file's size and time alone."""
        self._written |= self._when_ready is not None

    def written(self) -> bool:
        """Return whether the node has ever changed the directory while it was ready."""
        if not self._written and self._when_ready is not None:
            self._written = _listing(self._directories) != self._when_ready
        return self._written

    def stopped(self, *, wiped: bool) -> None:
        """Call this when the node is dead, before the harness changes the directory."""
        self.written()
        self._when_ready = None
        self._installed &= not wiped

    def before_power_loss(self) -> None:
        if not self._installed:
            self._flush()


def _listing(directories: Sequence[Path]) -> dict[str, tuple[int, int]]:
    """Return the size and the time of each file.  A directory has only its name, since its time is never virtual."""
    found = {}
    for parent, folders, files in chain.from_iterable(map(os.walk, directories)):
        for path in (Path(parent, name) for name in folders + files):
            with suppress(OSError):  # the node may run meanwhile
                status = path.lstat()
                found[str(path)] = (status.st_size, status.st_mtime_ns) if stat.S_ISREG(status.st_mode) else (0, 0)
    return found
