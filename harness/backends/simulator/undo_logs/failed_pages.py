"""The pages of one file that a failed sync has left in the cache, but not on the disk.

Linux marks such a page as clean, and never tries it again.  On ext4, the file keeps its size, and reads still show the
page.  So the next sync succeeds, and only a power loss shows what the disk has: the old bytes, or zeros after an
append.  A new write to any byte of the page makes the whole page dirty again.

The cache may also drop a clean page at any time.  Here that happens only to a program that goes on using the file after
the failure, and only at two moments: just before it writes to that page, and when it ends.  So a program that ignores
the error loses data even without a power loss.  A program that exits at once finds all its pages in the cache again.

The bytes that a drop has changed are remembered until the program replaces them.  Those that are left when it ends are
reported, so that a failure can name its cause.
"""

from __future__ import annotations

import posix  # has the functions of `os` without the patches
from collections.abc import Iterable

from harness.backends.simulator.undo_logs.changes import PAGE_BYTES, Change, Kind, page_start

DROPPED_FROM_CACHE = 0.75
"""The probability that the cache drops the pages of a failed sync, if the program goes on."""
LOST_RANGES_MAX = 256
"""They serve only the explanation, and each write looks at all of them."""


class FailedPages:
    """The real file is the cache.  This has what the disk holds in its place, by the offset of each page."""

    def __init__(self) -> None:
        self._on_disk: dict[int, bytes] = {}  # without the zeros at the end
        self.lost: list[range] = []
        """The offsets at which a drop has changed the file, and which the program has not replaced since."""
        self.may_be_dropped = False
        self.has_gone_on = False
        """Whether the program has changed or synced the file since the failure."""

    def __len__(self) -> int:
        return len(self._on_disk)

    def clear(self) -> None:
        self._on_disk.clear()

    def add(self, descriptor: int, dirty: Iterable[Change]) -> None:
        """Note the pages that the `dirty` changes have written.  The newest change comes first."""
        for page, content in _before(descriptor, dirty).items():
            self._on_disk[page] = bytes(content.rstrip(b"\0"))

    def between(self, start: int, end: int) -> list[int]:
        """Return the failed pages that have some of these bytes."""
        return sorted(page for page in self._on_disk if page_start(start) <= page < end)

    def content(self, page: int, size: int) -> bytes:
        """Return what the disk has of a page, in a file of this size."""
        return self._on_disk[page].ljust(PAGE_BYTES, b"\0")[: max(0, size - page)]

    def take(self, page: int, size: int) -> bytes:
        """As `content`, and forget the page."""
        content = self.content(page, size)
        del self._on_disk[page]
        return content

    def drop(self, descriptor: int, pages: Iterable[int] | None = None) -> None:
        """Let reads show the disk's content of these pages, or of all.  `descriptor` must also be readable."""
        size = posix.fstat(descriptor).st_size
        for page in list(self._on_disk) if pages is None else pages:
            on_disk = self.take(page, size)
            changed = _difference(posix.pread(descriptor, len(on_disk), page), on_disk, page)
            if changed and len(self.lost) < LOST_RANGES_MAX:
                self.lost.append(changed)
            posix.pwrite(descriptor, on_disk, page)

    def note_replaced(self, start: int, end: int) -> None:
        """Note that the program has written these bytes again, or has cut them off."""
        before = [range(lost.start, min(lost.stop, start)) for lost in self.lost]
        after = [range(max(lost.start, end), lost.stop) for lost in self.lost]
        self.lost = [lost for lost in (*before, *after) if lost][:LOST_RANGES_MAX]


def _difference(cached: bytes, on_disk: bytes, page: int) -> range:
    """Return the offsets in the file from the first byte that differs to the last."""
    bits = int.from_bytes(cached, "big") ^ int.from_bytes(on_disk, "big")
    differing = bits.to_bytes(len(on_disk), "big")
    return range(page + len(differing) - len(differing.lstrip(b"\0")), page + len(differing.rstrip(b"\0")))


def _before(descriptor: int, dirty: Iterable[Change]) -> dict[int, bytearray]:
    """Return the pages that the writes have touched, with these writes undone.  The file stays as it is."""
    pages: dict[int, bytearray] = {}
    # An earlier write does not matter for bytes that were cut off, freed or saved after it.
    cut_at = posix.fstat(descriptor).st_size
    settled: set[int] = set()
    for change in dirty:
        if change.kind is Kind.RESIZE:
            cut_at = min(cut_at, change.offset)
            continue
        end = min(change.end, cut_at)
        touched = range(page_start(change.offset), end, PAGE_BYTES)
        if change.kind is not Kind.WRITE:
            settled.update(touched)
            continue
        for page in touched:
            first, last = max(page, change.offset), min(page + PAGE_BYTES, end)
            if page in settled or first >= last:
                continue
            if page not in pages:
                pages[page] = bytearray(posix.pread(descriptor, PAGE_BYTES, page))
            old = change.old[first - change.offset : last - change.offset]
            pages[page][first - page : last - page] = old.ljust(last - first, b"\0")
    return pages
