"""Copies a data directory twice: as it is, and as a power loss would leave it.  The disk and its logs stay as they are.

The second copy gets copies of the logs, and then loses its power.  It loses all that is not synced, and tears nothing.
"""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Mapping
from pathlib import Path

from harness.backends.simulator.undo_logs.file_names import Names
from harness.backends.simulator.undo_logs.power_loss import Logs, lose_power
from harness.backends.simulator.undo_logs.sparse import extents
from harness.backends.simulator.undo_logs.unsynced import Unsynced
from harness.backends.simulator.view import AFTER_POWER_LOSS, AS_IT_IS, DiskView
from harness.support import confined

BYTES_MAX = 2 << 30
"""Of one copy, without the holes in its files."""
PIECE_BYTES = 1 << 20


class CopiedRecords(dict[Unsynced, Unsynced]):
    """The copy of each record.  It is made when it is first asked for, so all names of a file share one."""

    def __missing__(self, record: Unsynced) -> Unsynced:
        self[record] = record.copy()
        return self[record]


def copy_as_it_is(data: Path, folder: Path) -> None:
    _copy_tree(data, folder / AS_IT_IS)


def copy_both_ways(
    data: Path,
    folder: Path,
    names: Names,
    records: Mapping[int, Unsynced],
    *,
    now: int,
    root: Path,
    copies: CopiedRecords,
) -> DiskView:
    """`records` has the record of each file by its inode.  The logs cover `root`, which is `data` or has it."""
    copy_as_it_is(data, folder)
    new_root = folder / "disk"
    new_data = new_root / data.relative_to(root)
    new_inodes = _copy_tree(root, new_root)
    new_records = {new: copies[records[old]] for old, new in new_inodes.items() if old in records}

    def files() -> list[tuple[Path, Unsynced]]:
        return [
            (new_root / name, new_records[status.st_ino])
            for name, status in confined.entries(new_root).items()
            if stat.S_ISREG(status.st_mode) and status.st_ino in new_records
        ]

    new_names = names.copy(new_records, lambda path: new_root / path.relative_to(root), copies.__getitem__)
    lost = lose_power(Logs(new_data, new_names, files), now)
    new_data.mkdir(exist_ok=True)  # the program may have removed it, and made it again
    new_data.rename(folder / AFTER_POWER_LOSS)
    confined.remove(new_root)
    return DiskView((AS_IT_IS, AFTER_POWER_LOSS), lost.undone)


def _copy_tree(root: Path, copy: Path) -> dict[int, int]:
    """Return the inode of each regular file's copy, by its own.  Sockets and pipes are left out."""
    entries = confined.entries(root)
    if sum(min(status.st_size, 512 * status.st_blocks) for status in entries.values()) > BYTES_MAX:
        raise OSError(errno.EFBIG, f"they have more than {BYTES_MAX >> 30} GiB")
    copy.mkdir(mode=0o700)
    copied: dict[int, Path] = {}
    for name, status in entries.items():
        source, target = root / name, copy / name
        if stat.S_ISDIR(status.st_mode):
            target.mkdir(mode=stat.S_IMODE(status.st_mode) | 0o700)
        elif stat.S_ISLNK(status.st_mode):
            link = source.readlink()
            target.symlink_to(os.path.relpath(link, source.parent) if link.is_relative_to(root) else link)
        elif status.st_ino in copied:
            target.hardlink_to(copied[status.st_ino])
        elif stat.S_ISREG(status.st_mode):
            _copy_file(source, target, status)
            copied[status.st_ino] = target
    return {inode: target.stat().st_ino for inode, target in copied.items()}


def _copy_file(source: Path, target: Path, status: os.stat_result) -> None:
    """A hole stays a hole, because servers reserve large files."""
    with source.open("rb", buffering=0) as reader, target.open("xb") as writer:
        for start, end in extents(reader.fileno(), 0, status.st_size):
            writer.seek(start)
            for offset in range(start, end, PIECE_BYTES):
                writer.write(os.pread(reader.fileno(), min(PIECE_BYTES, end - offset), offset))
        writer.truncate(status.st_size)
    target.chmod(status.st_mode & 0o777 | 0o400)
    os.utime(target, ns=(status.st_mtime_ns, status.st_mtime_ns))
