"""Packs directories of a run into one file, and unpacks them in another run.

The layer of an overlay marks a deleted file by a device, and a replaced directory by an attribute.  The user's cache
may lie on a file system that has neither, so both are kept as data.  Holes stay holes, because servers preallocate
large files.  Sockets and named pipes are left out, and hard links become copies.
"""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import msgspec

BYTES_MAX = 1 << 30
OPAQUE = ".overlay.opaque"
WHITEOUT = os.makedev(0, 0)


class TooLarge(Exception):
    pass


class Entry(msgspec.Struct, array_like=True):
    """`path` is relative to the run's directory.  `pieces` has the content by its offsets, or the target of a link."""

    path: bytes
    mode: int
    modified_ns: int
    size: int = 0
    pieces: list[tuple[int, bytes]] = []
    opaque_marks: list[str] = []


def packed(directory: Path, tops: Sequence[Path], time_of: Callable[[os.stat_result], int]) -> bytes:
    """No program may run meanwhile.  Raises OSError and TooLarge."""
    entries, size = [], 0
    for path in (path for top in tops if top.exists() for path in _paths_from(top)):
        status = path.lstat()
        size += status.st_blocks * 512
        if size > BYTES_MAX:
            raise TooLarge(f"they have more than {BYTES_MAX >> 20:,} MiB")
        entry = Entry(os.fsencode(path.relative_to(directory)), status.st_mode, time_of(status), status.st_size)
        if stat.S_ISREG(status.st_mode):
            entry.pieces = list(_pieces_of(path, status.st_size))
        elif stat.S_ISLNK(status.st_mode):
            entry.pieces = [(0, os.readlink(os.fsencode(path)))]  # noqa: PTH115 (a Path would normalise it)
        elif stat.S_ISDIR(status.st_mode):
            entry.size = 0
            entry.opaque_marks = [name for name in os.listxattr(path) if name.endswith(OPAQUE)]
        elif not (stat.S_ISCHR(status.st_mode) and status.st_rdev == WHITEOUT):
            continue
        entries.append(entry)
    return msgspec.msgpack.encode(entries)


def _paths_from(path: Path) -> Iterator[Path]:
    yield path
    if path.is_dir() and not path.is_symlink():
        for child in sorted(path.iterdir()):
            yield from _paths_from(child)


def _pieces_of(path: Path, size: int) -> Iterator[tuple[int, bytes]]:
    with path.open("rb", buffering=0) as file:
        end = 0
        while end < size:
            try:
                start = os.lseek(file.fileno(), end, os.SEEK_DATA)
            except OSError as error:
                if error.errno == errno.ENXIO:  # only a hole follows
                    return
                raise
            end = os.lseek(file.fileno(), start, os.SEEK_HOLE)
            yield start, os.pread(file.fileno(), end - start, start)


def unpack(content: bytes, directory: Path) -> None:
    """Raises OSError and msgspec.DecodeError."""
    entries = msgspec.msgpack.decode(content, type=list[Entry])
    paths = [directory / os.fsdecode(entry.path) for entry in entries]
    for entry, path in zip(entries, paths, strict=True):
        _make(entry, path)
    for entry, path in zip(entries, paths, strict=True):  # only now, because each new name changes its directory's time
        if not stat.S_ISLNK(entry.mode):
            path.chmod(stat.S_IMODE(entry.mode))
        os.utime(path, ns=(entry.modified_ns, entry.modified_ns), follow_symlinks=False)


def _make(entry: Entry, path: Path) -> None:
    if stat.S_ISDIR(entry.mode):
        path.mkdir(parents=True, exist_ok=True)
        for name in entry.opaque_marks:
            os.setxattr(path, name, b"y")
    elif stat.S_ISLNK(entry.mode):
        os.symlink(entry.pieces[0][1], path)  # noqa: PTH211
    elif stat.S_ISCHR(entry.mode):
        os.mknod(path, entry.mode, WHITEOUT)
    else:
        with path.open("wb", buffering=0) as file:
            file.truncate(entry.size)
            for offset, data in entry.pieces:
                os.pwrite(file.fileno(), data, offset)
