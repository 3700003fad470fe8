"""`DiskCopy` is a snapshot of a node's data directory, as a tar archive.

`Machines.copy_disk` takes such a snapshot to restore the node from it later, or to give a second instance the same
disk.  Two snapshots have the same content if their `files` are equal.

On the local backend and for unmodified servers, the archive stores sparse files.  Runs of zeros then do not count
against DATA_BYTES_MAX, and preallocated space is restored as holes.
"""

from __future__ import annotations

import tarfile
import tempfile
from collections.abc import Callable
from hashlib import file_digest, sha256
from io import BufferedReader
from typing import IO, cast

from harness.support.errors import HostError

DATA_BYTES_MAX = 1_000_000_000
"""The maximum size of a data directory that is copied.  The backends enforce it when they write the archive."""


def _hash_file(tar: tarfile.TarFile, entry: tarfile.TarInfo) -> str:
    """Return the SHA-256 of a file in the archive.  For a sparse file, hash its layout and its data, not its holes."""
    content = cast(BufferedReader, tar.extractfile(entry))
    if entry.sparse is None:
        return file_digest(content, "sha256").hexdigest()
    digest = sha256(repr(entry.sparse).encode())
    for offset, size in cast(list[tuple[int, int]], entry.sparse):
        content.seek(offset)
        digest.update(content.read(size))
    return digest.hexdigest()


class DiskCopy:
    """A tar archive in an unnamed temporary file, which no exit of the harness can leave behind.  `close` frees it.

    `write_archive` is called once, and must write the archive into the given file.  Raises HostError if that fails.
    """

    def __init__(self, write_archive: Callable[[IO[bytes]], None]) -> None:
        self.archive = tempfile.TemporaryFile()  # noqa: SIM115
        self.files: dict[str, tuple[int, str]] = {}
        """The size and the hash of each regular file, by its path."""
        try:
            write_archive(self.archive)
            self.archive.seek(0)
            with tarfile.open(fileobj=self.archive) as tar:
                for entry in filter(tarfile.TarInfo.isfile, tar):
                    self.files[entry.name] = (entry.size, _hash_file(tar, entry))
            self.archive.seek(0)
        except (OSError, tarfile.TarError, HostError) as error:
            self.close()
            raise HostError(f"the disk cannot be copied: {error}") from None

    def close(self) -> None:
        self.archive.close()
