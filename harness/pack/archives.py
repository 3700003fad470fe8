"""Opens compressed files and archives in memory, so that they can be searched."""

from __future__ import annotations

import bz2
import gzip
import lzma
import sys
import tarfile
import zipfile
from collections.abc import Callable, Iterator
from io import BytesIO
from typing import IO, Any, NamedTuple

if sys.version_info >= (3, 14):
    from compression import zstd
else:
    from backports import zstd

BYTES_MAX = 256 << 20
"""For all that one file unpacks to."""
DEPTH_MAX = 4
_COMPRESSIONS: dict[bytes, Callable[[IO[bytes]], Any]] = {
    b"\x1f\x8b\x08": gzip.open,
    b"BZh": bz2.open,
    b"\xfd7zXZ\0": lzma.open,
    b"\x28\xb5\x2f\xfd": zstd.open,
}


class Member(NamedTuple):
    name: str
    """Its path in the archive.  Empty for a file that is no archive."""
    content: bytes
    is_closed: bool = False
    """Whether it is an archive that is damaged, encrypted or too large."""


def members_of(content: bytes) -> Iterator[Member]:
    """Yield the files in an archive, and in the archives within it.  Any other file is its own only member."""
    waiting = [("", content, 0)]
    room = BYTES_MAX
    while waiting:
        name, content, depth = waiting.pop()
        is_archive = is_closed = False
        try:
            for inner_name, stream in _entries(content):
                is_archive = True
                inner = stream.read(room + 1)
                is_closed = depth == DEPTH_MAX or len(inner) > room
                if is_closed:
                    break
                room -= len(inner)
                waiting.append(("/".join(filter(None, (name, inner_name))), inner, depth + 1))
        except Exception:  # each format has its own errors
            is_closed = True
        if is_closed or not is_archive:
            yield Member(name, content, is_closed)


def _entries(content: bytes) -> Iterator[tuple[str, IO[bytes]]]:
    for mark, open_stream in _COMPRESSIONS.items():
        if content.startswith(mark):
            yield "", open_stream(BytesIO(content))
            return
    if content[257:262] == b"ustar":
        with tarfile.open(fileobj=BytesIO(content), mode="r:") as tar:
            for entry in filter(tarfile.TarInfo.isfile, tar):
                yield entry.name, tar.extractfile(entry) or BytesIO()
    elif content.startswith((b"PK", b"#!")) and zipfile.is_zipfile(BytesIO(content)):  # a jar may follow a script
        with zipfile.ZipFile(BytesIO(content)) as archive:
            for member in archive.infolist():
                yield member.filename, archive.open(member)
