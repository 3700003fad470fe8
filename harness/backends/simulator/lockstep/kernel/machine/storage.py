"""What the calls on files need of a machine's disk.  The files lie in memory, so the kernel has nothing to sync."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Protocol

from harness.backends.simulator.lockstep.kernel.abi import as_int
from harness.backends.simulator.lockstep.kernel.process import Kind, Thread
from harness.backends.simulator.undo_logs.ext4 import ALL_BYTES, OpenFile


class Storage(Protocol):
    """The disk learns of each change before the kernel makes it.  A sync returns how long it takes.

    Paths are absolute, without symbolic links.  Under a fault, each `may_fail` raises OSError.
    """

    path: Path
    follows_changes: bool

    def has(self, path: str) -> bool: ...
    def source_of(self, path: str) -> str: ...
    def find(self, descriptor: int) -> OpenFile | None: ...
    def will_create(self, path: str, *, is_link: bool = False) -> None: ...
    def will_remove(self, path: str) -> None: ...
    def will_rename(self, source: str, target: str, *, swaps: bool) -> None: ...
    def will_write(self, file: OpenFile, offset: int, length: int) -> None: ...
    def will_resize(self, file: OpenFile, size: int) -> None: ...
    def will_remap(self, file: OpenFile, start: int, end: int, remap: Callable[[int], None]) -> None: ...
    def will_map(self, file: OpenFile) -> None: ...
    def may_fail(self, *, syncs: bool) -> None: ...
    def may_fail_to_write(self) -> None: ...
    def may_fail_to_sync(self, file: OpenFile) -> None: ...
    def sync(self, file: OpenFile, *, data_only: bool, start: int = 0, end: int = ALL_BYTES) -> int: ...
    def write_back(self, file: OpenFile) -> None: ...
    def save_at_once(self, file: OpenFile) -> None: ...
    def sync_all(self) -> int: ...


def file_behind(disk: Storage, thread: Thread, number: int) -> OpenFile | None:
    """Return the file of the thread's descriptor, if it lies on the disk.  Raises OSError with EBADF."""
    descriptor = thread.process.descriptor(as_int(number))
    if descriptor.kind in (Kind.SOCKET, Kind.PIPE):
        return None
    return disk.find(descriptor.fd)


@contextmanager
def opened(path: str, flags: int) -> Iterator[int]:
    """The file's mode does not matter, because the run's process is root in its namespaces."""
    descriptor = os.open(path, flags)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def answer_of(error: OSError) -> int:
    assert error.errno is not None
    return -error.errno
