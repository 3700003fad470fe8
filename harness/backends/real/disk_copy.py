"""A copy of a node's data directory."""

from __future__ import annotations

import tarfile
import tempfile
from collections.abc import Callable
from hashlib import file_digest
from typing import IO

from harness.errors import HostError

DATA_BYTES_MAX = 1_000_000_000
"""A larger data directory is not copied."""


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
                    digest = file_digest(tar.extractfile(entry), "sha256")  # type: ignore[arg-type]
                    self.files[entry.name] = (entry.size, digest.hexdigest())
            self.archive.seek(0)
        except (OSError, tarfile.TarError, HostError) as error:
            self.close()
            raise HostError(f"the disk cannot be copied: {error}") from None

    def close(self) -> None:
        self.archive.close()
