"""A copy of a node's data directory.

On `local` and for servers, zeros do not count against the limit of a copy, and preallocated space comes back as holes.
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
"""A larger data directory is not copied."""


def _digest(tar: tarfile.TarFile, entry: tarfile.TarInfo) -> str:
    content = cast(BufferedReader, tar.extractfile(entry))
    if entry.sparse is None:
        return file_digest(content, "sha256").hexdigest()
    digest = sha256(repr(entry.sparse).encode())
    for offset, size in cast(list[tuple[int, int]], entry.sparse):
        content.seek(offset)
        digest.update(content.read(size))
    return digest.hexdigest()


class DiskCopy:
    """A tar archive in a file without a name, so that no exit leaves it behind.  `read` writes the archive.

    `files` has the size and the hash of each file.
    """

    def __init__(self, read: Callable[[IO[bytes]], None]) -> None:
        self.archive = tempfile.TemporaryFile()  # noqa: SIM115
        self.files: dict[str, tuple[int, str]] = {}
        try:
            read(self.archive)
            self.archive.seek(0)
            with tarfile.open(fileobj=self.archive) as tar:
                for entry in filter(tarfile.TarInfo.isfile, tar):
                    self.files[entry.name] = (entry.size, _digest(tar, entry))
            self.archive.seek(0)
        except (OSError, tarfile.TarError, HostError) as error:
            self.close()
            raise HostError(f"the disk cannot be copied: {error}") from None

    def close(self) -> None:
        self.archive.close()
