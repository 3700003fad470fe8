"""Undoes what the logs of a disk have: first the changes of names, and then the writes.

A program's end without a power loss takes at most the pages of a failed sync.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random
from typing import NamedTuple

from checkers.evidence.failed_syncs import NeverWritten
from harness.backends.simulator.disk import Lost
from harness.backends.simulator.undo_logs.file_names import NameChange, Names
from harness.backends.simulator.undo_logs.unsynced import Unsynced
from harness.backends.undone import LISTED_MAX, LostContent, LostName, Undone, path_text


class Logs(NamedTuple):
    """The logs of one disk.  `files` lists its regular files that have a log.  `data` is the node's data directory."""

    data: Path
    names: Names
    files: Callable[[], list[tuple[Path, Unsynced]]]


def end_program(logs: Logs, records: Iterable[Unsynced]) -> Lost:
    """Let the cache drop failed pages.  `records` are all logs of the disk, so that most ends list no directory."""
    records = list(records)
    dropped = [record for record in records if record.end_program()]
    if not dropped and not any(record.failed_pages.lost for record in records):
        return Lost()
    files = logs.files()
    for path, record in files:
        if record in dropped:
            with writable(path) as descriptor:
                record.failed_pages.drop(descriptor)
                os.utime(descriptor, ns=(record.modified, record.modified))
    return Lost(never_written=_take_never_written(logs.data, files))


def _take_never_written(data: Path, files: list[tuple[Path, Unsynced]]) -> list[NeverWritten]:
    found = []
    for path, record in files:
        if lost := record.failed_pages.lost:
            found.append(NeverWritten(_from(data, path), min(offsets.start for offsets in lost)))
            lost.clear()
    return found[:LISTED_MAX]


def lose_power(logs: Logs, now: int, draw: Random | None = None, *, is_torn: bool = False) -> Lost:
    """`draw` chooses the names that stay, and if the loss `is_torn`, the writes that stay.  Without it, none does."""
    lost_names = logs.names.lose(now, logs.files, draw)
    tear = draw if is_torn else None
    changes = len(lost_names)
    files, replacements = [], []
    logged = logs.files()
    for path, record in logged:
        record.forget_safe(now)
        if not record.changes and not record.failed_pages:
            continue
        size_before = path.stat().st_size
        failed_pages = len(record.failed_pages)
        with writable(path) as descriptor:
            loss = record.lose(descriptor, now, tear)
        changes += loss.changes
        name = _from(logs.data, path)
        if loss.of_replacement and path.is_relative_to(logs.data):
            replacements.append(name)
        size_after = path.stat().st_size
        if loss.writes or failed_pages or loss.undoes_resize or size_after != size_before:
            written_bytes = sum(map(len, loss.writes))
            offset = min((write.start for write in loss.writes), default=0)
            files.append(
                LostContent(
                    name, size_before, size_after, len(loss.writes), written_bytes, offset, loss.is_torn, failed_pages
                )
            )
    names = [_lost_name(logs.data, change) for change in lost_names]
    return Lost(changes, Undone(names, files), replacements, _take_never_written(logs.data, logged))


def _lost_name(data: Path, change: NameChange) -> LostName:
    if change.source is None:
        return LostName(change.naming.value, _from(data, change.path))
    return LostName(change.naming.value, _from(data, change.path), _from(data, change.source), bool(change.removed))


def _from(data: Path, path: Path) -> str:
    """The temporary directory of an asyncio program lies beside its data."""
    return path_text(os.path.relpath(path, data))


@contextmanager
def writable(path: Path) -> Iterator[int]:
    """Open a file, even if the program has made it read-only."""
    mode = stat.S_IMODE(path.stat().st_mode)
    path.chmod(0o600)
    with path.open("r+b") as file:
        path.chmod(mode)
        yield file.fileno()
