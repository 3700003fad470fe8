"""The changes of one file that a power loss can still undo: an undo log, with the oldest change first.

A change is dirty until a sync begins.  It then gets the time at which that sync ends, and is safe from that time on.
So the safe changes are always the first ones of the log, and the dirty ones the last.  Changes are undone from the end,
because each has the bytes that the one before it has left.

Two things can be saved ahead of earlier changes: a new size or place of blocks, by the file system's journal, and a
range of pages, as by a write with O_DSYNC.

A failed sync saves no bytes, and yet its writes become safe with the next sync.  `FailedPages` has what the disk holds
in their place.  A later change of such a page moves it back into the log, as a write of the whole page.
"""

from __future__ import annotations

import os
import posix  # has the functions of `os` without the patches
from collections import deque
from collections.abc import Iterator, Sequence
from copy import copy, deepcopy
from itertools import takewhile
from math import inf
from random import Random
from typing import NamedTuple

from harness.backends.simulator.undo_logs.changes import PAGE_BYTES, Change, Kind, page_end, page_start
from harness.backends.simulator.undo_logs.failed_pages import DROPPED_FROM_CACHE, FailedPages

CHANGES_MAX, OLD_BYTES_MAX = 100_000, 64 << 20
"""Beyond these, the oldest changes are safe, as after a kernel's write-back."""
SECTOR_BYTES = 512
"""A disk writes a sector whole or not at all, and databases rely on that."""


class Loss(NamedTuple):
    changes: int
    of_replacement: bool = False
    """Whether the file has replaced an older content, by a rename or by a truncation to 0, and lacks the new one."""
    writes: Sequence[range] = ()
    """The offsets of the bytes that each write has lost."""
    is_torn: bool = False
    undoes_resize: bool = False
    """Whether a new size or a new place of blocks is lost."""


class Unsynced:
    """`modified` is the virtual time that the simulator gave the file.  Another time shows a write by native code."""

    def __init__(self, modified: int) -> None:
        self.modified = modified
        self.changes: deque[Change] = deque()
        self.failed_pages = FailedPages()
        self.error: OSError | None = None
        """That of the latest sync that has failed."""
        self._old_bytes = 0
        self._journaled: deque[Change] = deque()  # those of `changes`
        self._blocks_safe_at: float = 0  # when the blocks that writes have added to the file are saved

    def copy(self) -> Unsynced:
        """Return a log that can undo the same changes in a copy of the file."""
        copied = Unsynced(self.modified)
        copied.failed_pages = deepcopy(self.failed_pages)
        for change in self.changes:
            copied._append(copy(change))
        return copied

    def has_unsafe(self, now: int) -> bool:
        return bool(self.changes) and self.changes[-1].safe_at > now

    @property
    def dirty(self) -> bool:
        """Whether a sync would have to write, and so could fail."""
        return bool(self.changes) and self.changes[-1].safe_at == inf and self.changes[-1].kind is not Kind.FAILED_SYNC

    def needs_commit(self, now: int) -> bool:
        """Return whether the file's size or its blocks have changed.  Only then must `fdatasync` commit the journal."""
        if self._blocks_safe_at > now:
            return True
        return bool(self._journaled) and min(self._journaled[-1].safe_at, self._journaled[-1].saved_ahead_at) > now

    def add(self, change: Change) -> None:
        self.failed_pages.has_gone_on = True
        if self.failed_pages.lost:
            self.failed_pages.note_replaced(change.offset, change.size if change.kind is Kind.RESIZE else change.end)
        if self.failed_pages:
            # A change beyond the end also touches the last page, because ext4 fills that page with zeros.
            end = change.size if change.kind is Kind.RESIZE else change.end
            self._dirty_again(min(change.offset, change.size), end, change.size, change.at)
        if change.kind is not Kind.WRITE or self._fills_last_page(change):
            change.is_journaled = True
        elif change.fills_hole or change.end > change.size:
            self._blocks_safe_at = inf
        self._append(change)

    def _append(self, change: Change) -> None:
        self.changes.append(change)
        if change.is_journaled:
            self._journaled.append(change)
        self._old_bytes += len(change.old)

    def _fills_last_page(self, change: Change) -> bool:
        """Return whether a write appends within a page that is on the disk.  ext4 notes such a size at once."""
        if not change.size < change.end <= page_end(change.size):
            return False
        return not self.dirty or (self.changes[-1].is_journaled and self.changes[-1].kind is Kind.WRITE)

    def _dirty_again(self, start: int, end: int, size: int, now: int) -> None:
        for page in self.failed_pages.between(start, end):
            on_disk = self.failed_pages.take(page, size)
            self._append(Change(now, page, len(on_disk), on_disk, size))

    def keep_size(self, size: int, now: int) -> None:
        """Note a truncation to the present size.  ext4 then writes the last page again, unless that page is full."""
        self._dirty_again(size, size, size, now)

    def forget_safe(self, now: int) -> None:
        changes = self.changes
        while changes:
            is_too_large = len(changes) > CHANGES_MAX or self._old_bytes > OLD_BYTES_MAX
            if changes[0].safe_at > now and not is_too_large:
                return
            change = changes.popleft()
            self._old_bytes -= len(change.old)
            if change.is_journaled:
                self._journaled.popleft()

    def clear(self) -> None:
        self.changes.clear()
        self.failed_pages.clear()
        self._journaled.clear()
        self._old_bytes = self._blocks_safe_at = 0

    def sync(self, done_at: int) -> None:
        self._note_sync(done_at)
        for change in reversed(self.changes):
            if change.safe_at <= done_at:
                break
            change.safe_at = done_at

    def _note_sync(self, done_at: int) -> None:
        self.failed_pages.has_gone_on = True
        self._blocks_safe_at = min(self._blocks_safe_at, done_at)

    def sync_size(self, done_at: int) -> None:
        """Save what is journaled, but no bytes."""
        for change in reversed(self._journaled):
            if change.saved_ahead_at <= done_at:
                break
            change.save_size(done_at)

    def sync_range(self, descriptor: int, start: int, end: int, now: int, done_at: int) -> None:
        """Save the size, and the pages that have these bytes.  `descriptor` must be readable."""
        start, end = page_start(start), page_end(end)
        writes = (change for change in self._since_failed_sync() if change.length)
        if all(start <= write.offset and write.end <= end for write in writes):
            self.sync(done_at)
            return
        self._note_sync(done_at)
        self.sync_size(done_at)
        size = posix.fstat(descriptor).st_size
        if start >= size:
            return
        pages = bytearray(posix.pread(descriptor, min(end, size) - start, start))
        for page in self.failed_pages.between(start, end):  # these are clean, so the sync passes over them
            on_disk = self.failed_pages.content(page, size)
            pages[page - start : page - start + len(on_disk)] = on_disk
        self._append(Change(now, start, len(pages), bytes(pages), size, Kind.SAVED_PAGES, saved_ahead_at=done_at))

    def _since_failed_sync(self) -> Iterator[Change]:
        """Yield the changes since the latest failed sync, the newest first."""
        return takewhile(lambda change: change.kind is not Kind.FAILED_SYNC, reversed(self.changes))

    def fail_sync(self, descriptor: int, now: int, random: Random) -> None:
        """Leave the dirty pages in the cache alone.  `descriptor` must be readable.  The caller notes the new size."""
        self.failed_pages.add(descriptor, takewhile(lambda change: change.safe_at == inf, self._since_failed_sync()))
        self.failed_pages.may_be_dropped = random.random() < DROPPED_FROM_CACHE
        self.failed_pages.has_gone_on = False
        size = posix.fstat(descriptor).st_size
        self._append(Change(now, size, 0, b"", size, Kind.FAILED_SYNC, is_journaled=True))

    def dropped_before_write(self, start: int, end: int) -> list[int]:
        """Return the failed pages that leave the cache before a write of these bytes."""
        return self.failed_pages.between(start, end) if self.failed_pages.may_be_dropped else []

    def end_program(self) -> bool:
        """Note that the program has ended.  Return whether the failed pages leave the cache now."""
        failed = self.failed_pages
        are_dropped = bool(failed) and failed.may_be_dropped and failed.has_gone_on
        failed.may_be_dropped = False
        return are_dropped

    def lose(self, descriptor: int, now: int, tear: Random | None) -> Loss:
        """Leave what the disk has.  With `tear`, the first changes stay, and a part of the next.

        That part ends between two sectors, or else is the new end of the file.
        """
        self.failed_pages.drop(descriptor)
        loss = self._undo(descriptor, now, tear) if self.changes else Loss(0)
        os.utime(descriptor, ns=(self.modified, self.modified))
        self.clear()
        return loss

    def _undo(self, descriptor: int, now: int, tear: Random | None) -> Loss:
        changes = list(self.changes)
        begun = sum(change.at <= now for change in changes)  # the node has made the others ahead of the time
        first_lost = kept_bytes = 0
        if tear and begun:
            first_lost = tear.randrange(begun)
            kept_bytes = _kept_of(changes[first_lost], tear)

        lost = changes[first_lost:]
        for change in reversed(lost[1:]):
            change.undo(descriptor)
        lost[0].undo(descriptor, keep=kept_bytes)
        for change in lost:
            if change.saved_ahead_at <= now:
                change.redo(descriptor)
        was_renamed = any(change.precedes_replacement for change in lost)
        return Loss(
            len(lost),
            of_replacement=was_renamed or _is_left_truncated(changes, first_lost, now),
            writes=_lost_writes(lost, kept_bytes, now),
            is_torn=kept_bytes > 0,
            undoes_resize=any(one.kind in (Kind.RESIZE, Kind.REMAP) and one.saved_ahead_at > now for one in lost),
        )


def _lost_writes(lost: list[Change], kept_bytes: int, now: int) -> list[range]:
    """A write is not lost if all its pages were saved alone afterwards."""
    saved_pages: set[int] = set()
    writes = []
    for change in reversed(lost):
        pages = range(page_start(change.offset), change.end, PAGE_BYTES)
        if change.kind is Kind.SAVED_PAGES and change.saved_ahead_at <= now:
            saved_pages.update(pages)
        elif change.kind is Kind.WRITE and not saved_pages.issuperset(pages):
            start = change.offset + kept_bytes if change is lost[0] else change.offset
            writes.append(range(start, change.end))
    return writes


def _kept_of(torn: Change, tear: Random) -> int:
    """Draw how many bytes of a torn change stay."""
    if torn.length <= 1 or torn.kind is Kind.REMAP:
        return 0
    cut = torn.offset + tear.randrange(1, torn.length)
    if cut < torn.size:
        cut -= cut % SECTOR_BYTES
    return max(0, cut - torn.offset)


def _is_left_truncated(changes: list[Change], first_lost: int, now: int) -> bool:
    """Return whether a truncation to 0 stays, and a write after it is lost."""
    is_truncated = False
    for index, change in enumerate(changes):
        if change.kind is Kind.RESIZE and change.offset == 0:
            is_truncated |= index < first_lost or change.saved_ahead_at <= now
        elif is_truncated and change.kind is Kind.WRITE and index >= first_lost:
            # A write whose sync has begun was not left to the kernel.
            return change.safe_at == inf and change.at <= now
    return False
