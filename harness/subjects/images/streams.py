"""Reads tar files and JSON that may be compressed, damaged or hostile, with limits and with one kind of error."""

from __future__ import annotations

import gzip
import hashlib
import sys
import tarfile
import zlib
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from io import BufferedIOBase, BufferedReader
from typing import IO, Self, TypeVar, cast

import msgspec

T = TypeVar("T")

CHUNK_BYTES = 1 << 20
"""The most that is read at once.  So it is also the limit of a header, which `tarfile` reads into memory."""
BYTES_MAX = 64 << 30
"""Of a tar file without its compression, and of all files of an image."""
ENTRIES_MAX = 2_000_000
"""Of a tar file, and of all layers of an image."""
_GZIP, _ZSTD = b"\x1f\x8b", b"\x28\xb5\x2f\xfd"
_EXTENDED_HEADERS = (
    tarfile.XHDTYPE,
    tarfile.XGLTYPE,
    tarfile.SOLARIS_XHDTYPE,
    tarfile.GNUTYPE_LONGNAME,
    tarfile.GNUTYPE_LONGLINK,
)


class Damaged(Exception):
    """An archive, or an image in it, cannot be used.  The message is one line without the archive's name."""


def _check_header_size(size: int) -> None:
    if not 0 <= size <= CHUNK_BYTES:
        raise Damaged(f"a header has a size of {size} bytes, and the limit is {CHUNK_BYTES}")


class ForwardReader:
    """Gives `tarfile` a stream as if it were a file.  A seek backwards is refused, because it could repeat for ever."""

    def __init__(self, stream: BufferedIOBase) -> None:
        self._stream = stream
        self._position = 0

    def tell(self) -> int:
        return self._position

    def seekable(self) -> bool:
        return True

    def read(self, size: int) -> bytes:
        _check_header_size(size)
        self._check(self._position + size)
        data = self._stream.read(size)
        self._position += len(data)
        return data

    def seek(self, position: int) -> None:
        self._check(position)
        self._skip_to(position)

    def _skip_to(self, position: int) -> None:
        self._position = self._stream.seek(position)

    def _check(self, position: int) -> None:
        if position < self._position:
            raise Damaged("an entry has a wrong size")
        if position > BYTES_MAX:
            raise Damaged(f"it has more than {BYTES_MAX >> 30} GiB")


class HashingReader(ForwardReader):
    """Also reads what `tarfile` skips, because the digest covers each byte."""

    def __init__(self, stream: BufferedIOBase) -> None:
        super().__init__(stream)
        self._hash = hashlib.sha256()

    def read(self, size: int) -> bytes:
        data = super().read(size)
        self._hash.update(data)
        return data

    def _skip_to(self, position: int) -> None:
        while self.tell() < position and self.read(min(CHUNK_BYTES, position - self.tell())):
            pass

    def final_digest(self) -> str:
        """Read to the end, and return the digest of the whole stream."""
        while self.read(CHUNK_BYTES):
            pass
        return f"sha256:{self._hash.hexdigest()}"


@contextmanager
def decompressed(file: BufferedReader) -> Iterator[BufferedIOBase]:
    """Yield the content without gzip or zstd.  The first bytes decide, because media types are often wrong."""
    start = file.peek(len(_ZSTD))
    errors: tuple[type[Exception], ...] = (gzip.BadGzipFile, zlib.error)
    with ExitStack() as stack:
        stream: BufferedIOBase = file
        if start.startswith(_GZIP):
            stream = stack.enter_context(gzip.GzipFile(fileobj=file, mode="rb"))
        elif start.startswith(_ZSTD):
            if sys.version_info >= (3, 14):
                from compression import zstd
            else:
                from backports import zstd
            stream = stack.enter_context(zstd.ZstdFile(file))
            errors = (zstd.ZstdError,)
        try:
            yield stream
        except EOFError:
            raise Damaged("the compressed data ends too early") from None
        except errors as error:
            raise Damaged(f"the compressed data is damaged ({error})") from None


class _StrictHeader(tarfile.TarInfo):
    """`tarfile` takes a wrong header for the end of the archive, and would drop all later files without a word."""

    @classmethod
    def fromtarfile(cls, tar: tarfile.TarFile) -> Self:
        try:
            return super().fromtarfile(tar)
        except tarfile.InvalidHeaderError as error:  # type: ignore[attr-defined]
            raise tarfile.ReadError(str(error)) from None

    def _proc_member(self, tar: tarfile.TarFile) -> Self:
        """Some versions of `tarfile` read a long header in small pieces, and each piece passes the reader's limit."""
        if self.type in _EXTENDED_HEADERS:
            _check_header_size(self.size)
        return cast(Self, super()._proc_member(tar))  # type: ignore[misc]


@contextmanager
def opened_tar(reader: ForwardReader) -> Iterator[tarfile.TarFile]:
    """Names are read as UTF-8, so that they do not depend on the user's locale."""
    try:
        with tarfile.open(fileobj=cast(IO[bytes], reader), mode="r:", encoding="utf-8", tarinfo=_StrictHeader) as tar:
            yield tar
    except (tarfile.TarError, ValueError, IndexError, OverflowError, RecursionError) as error:
        # `tarfile` lets the last four escape for some wrong headers.
        raise Damaged(f"it is no tar file, or not a whole one ({error})") from None


def decode(text: bytes, kind: type[T], what: str) -> T:
    try:
        return msgspec.json.decode(text, type=kind)
    except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
        raise Damaged(f"{what} cannot be read: {error}") from None
