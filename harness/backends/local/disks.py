"""Copies the data directories of processes, and makes their writes fail."""

from __future__ import annotations

import resource
import tarfile
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import IO

from harness.backends.real.disk_copy import DATA_BYTES_MAX
from harness.errors import HostError


def pack(data: Path, archive: IO[bytes]) -> None:
    """Write the directory `data`, if it exists, as a tar archive."""

    def limited(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        if archive.tell() + entry.size > DATA_BYTES_MAX:
            raise OSError(f"it is more than {DATA_BYTES_MAX} bytes")
        return entry

    with tarfile.open(fileobj=archive, mode="w") as tar:
        if data.exists():
            tar.add(data, arcname=data.name, filter=limited)


def unpack(archive: IO[bytes], home: Path) -> None:
    try:
        with tarfile.open(fileobj=archive) as tar:
            tar.extractall(home, filter="tar")
    except tarfile.TarError as error:
        raise HostError(f"the copy of a disk cannot be unpacked: {error}") from None


def limit_files(pids: Iterable[int], *, failing: bool) -> None:
    """Set the processes' limit for the size of files to 0, or back.  This needs no privileges."""
    for pid in pids:
        with suppress(ProcessLookupError):
            _, hard = resource.prlimit(pid, resource.RLIMIT_FSIZE)
            resource.prlimit(pid, resource.RLIMIT_FSIZE, (0 if failing else hard, hard))
