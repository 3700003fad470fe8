"""One change of a file's content, with what is needed to undo it.

Some changes can be saved ahead of earlier ones.  A power loss undoes these with the others, and then makes them again.
"""

from __future__ import annotations

import os
import posix  # has the functions of `os` without the patches
from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum, auto
from math import inf
from mmap import mmap

PAGE_BYTES = 4096
"""A block of the simulated disk.  It is the same on each machine, whatever size its pages of memory have."""


class Kind(Enum):
    WRITE = auto()
    RESIZE = auto()
    """`offset` is the new size.  It has no length."""
    REMAP = auto()
    """`fallocate` has freed or moved whole pages.  The journal saves that, so it is never torn."""
    SAVED_PAGES = auto()
    """It changes nothing.  `old` has pages that were saved alone, as by a write with O_DSYNC."""
    FAILED_SYNC = auto()
    """It changes nothing.  The writes before it are no longer dirty, and a commit saves their size."""


@dataclass(slots=True)
class Change:
    """`length` bytes were written over `old`, in a file of `size` bytes."""

    at: int
    offset: int
    length: int
    old: bytes | mmap
    size: int
    kind: Kind = Kind.WRITE
    fills_hole: bool = False
    remap: Callable[[int], None] | None = None
    """Makes a change of the kind REMAP, in the file of a descriptor."""
    safe_at: float = inf
    saved_ahead_at: float = inf
    """From this time on, `redo` has what is safe of the change, even if earlier changes are not safe."""
    is_journaled: bool = False
    """Whether a commit of the journal saves the change.  Of a write, it saves only the new size."""
    precedes_replacement: bool = False
    """Whether it was the last change before the file was renamed over another one."""

    @property
    def end(self) -> int:
        return self.offset + self.length

    def save_size(self, done_at: int) -> None:
        """Let a commit of the journal save this change.  An append whose own sync has begun is left to that sync."""
        if self.kind is not Kind.WRITE or self.safe_at == inf:
            self.saved_ahead_at = min(self.saved_ahead_at, done_at)

    def undo(self, descriptor: int, *, keep: int = 0) -> None:
        """Undo all but the first `keep` bytes."""
        # A server's change is logged before its call, which may then have failed or written less.
        size_now = posix.fstat(descriptor).st_size
        if self.is_journaled and self.kind is not Kind.REMAP and size_now != self.end:
            self.saved_ahead_at = inf
        size = self.size
        if keep:
            size = max(size, min(self.offset + keep, size_now))
        posix.ftruncate(descriptor, size)
        posix.pwrite(descriptor, self.old[keep:], self.offset + keep)

    def redo(self, descriptor: int) -> None:
        if self.remap is not None:
            self.remap(descriptor)
        elif self.kind is Kind.SAVED_PAGES:
            posix.pwrite(descriptor, self.old, self.offset)
        elif self.kind is Kind.WRITE:  # an append, of which only the size is saved
            posix.ftruncate(descriptor, max(self.end, posix.fstat(descriptor).st_size))
        else:
            posix.ftruncate(descriptor, self.offset)


def page_start(offset: int) -> int:
    return offset - offset % PAGE_BYTES


def page_end(offset: int) -> int:
    """Round up to a whole page."""
    return offset + -offset % PAGE_BYTES


def is_in_hole(descriptor: int, offset: int, old: bytes | mmap) -> bool:
    """Return whether the file has no blocks for some of the bytes `old`, which were read at `offset`."""
    if old.find(b"\0", 0) < 0:
        return False
    position = posix.lseek(descriptor, 0, os.SEEK_CUR)
    hole_at = posix.lseek(descriptor, offset, os.SEEK_HOLE)
    posix.lseek(descriptor, position, os.SEEK_SET)
    return hole_at < offset + len(old)
