"""Unpacks compressed files and archives in memory, so that `copies` can search them for secrets.

It reads gzip, bzip2, xz, zstd, tar and zip, which includes jars.  The format is recognized by the content, not by the
file name.  Limits on size and nesting protect against archives that expand without bounds.
"""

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

UNPACKED_BYTES_MAX = 256 << 20
"""The maximum total size that one file may unpack to."""
DEPTH_MAX = 4
"""The maximum nesting of archives.  A .tar.gz has two levels."""
_DECOMPRESSORS_BY_MAGIC: dict[bytes, Callable[[IO[bytes]], Any]] = {
    b"\x1f\x8b\x08": gzip.open,
    b"BZh": bz2.open,
    b"\xfd7zXZ\0": lzma.open,
    b"\x28\xb5\x2f\xfd": zstd.open,
}


class Member(NamedTuple):
    """One file within an archive."""

    name: str
    """The path in the archive.  Empty for an ordinary file, and for the content of a plain compressed file."""
    content: bytes
    is_unreadable: bool = False
    """Whether it is an archive that is damaged, encrypted or too large."""


def members_of(content: bytes) -> Iterator[Member]:
    """Yield the files in an archive, including those in nested archives.  Any other file is its own only member."""
    pending = [("", content, 0)]
    bytes_left = UNPACKED_BYTES_MAX
    while pending:
        name, content, depth = pending.pop()
        is_archive = is_unreadable = False
        try:
            for inner_name, stream in _entries(content):
                is_archive = True
                inner = stream.read(bytes_left + 1)
                is_unreadable = depth == DEPTH_MAX or len(inner) > bytes_left
                if is_unreadable:
                    break
                bytes_left -= len(inner)
                pending.append(("/".join(filter(None, (name, inner_name))), inner, depth + 1))
        except Exception:  # each format has its own errors
            is_unreadable = True
        if is_unreadable or not is_archive:
            yield Member(name, content, is_unreadable)


def _entries(content: bytes) -> Iterator[tuple[str, IO[bytes]]]:
    """Yield the name and a stream for each direct member.  Yield nothing if `content` is not an archive."""
    for magic, open_stream in _DECOMPRESSORS_BY_MAGIC.items():
        if content.startswith(magic):
            yield "", open_stream(BytesIO(content))
            return
    if content[257:262] == b"ustar":
        with tarfile.open(fileobj=BytesIO(content), mode="r:") as tar:
            for entry in filter(tarfile.TarInfo.isfile, tar):
                yield entry.name, tar.extractfile(entry) or BytesIO()
    elif content.startswith((b"PK", b"#!")) and zipfile.is_zipfile(BytesIO(content)):  # a jar may begin with a script
        with zipfile.ZipFile(BytesIO(content)) as archive:
            for member in archive.infolist():
                yield member.filename, archive.open(member)
