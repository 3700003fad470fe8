"""Gives the files of an archive by their names, whether the archive is a folder, a tar file or a compressed one.

A compressed tar file can only be read from its start.  So the first pass keeps the JSON files, and `in_order` reads all
layers of an image in one further pass.  No file stays open, because forked processes would share its position.
"""

from __future__ import annotations

import io
import posixpath
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, NamedTuple, Protocol

from checkers.words import clip
from harness.subjects.images import streams
from harness.subjects.images.streams import Damaged, ForwardReader, decompressed, opened_tar

JSON_BYTES_MAX = 8 << 20
KEPT_BYTES_MAX = 64 << 20
LINKS_MAX = 8

Consumer = Callable[[str, io.BufferedReader], None]


class ArchiveFiles(Protocol):
    """Methods raise Damaged and OSError."""

    def has(self, name: str) -> bool: ...

    def size(self, name: str) -> int: ...

    def read_json(self, name: str) -> bytes: ...

    def in_order(self, names: Iterable[str], consume: Consumer) -> None:
        """Call `consume` with each name and its open file, in the order that is fastest."""


def open_files(path: Path) -> ArchiveFiles:
    if path.is_dir():
        return _Folder(path)
    if path.exists() and not path.is_file():
        raise Damaged("it is neither a file nor a folder")
    return _TarFile(path)


def _missing(name: str) -> Damaged:
    return Damaged(f"the file {clip(name, 100)} is missing")


def _require_small(name: str, size: int) -> None:
    if size > JSON_BYTES_MAX:
        raise Damaged(f"{clip(name, 100)} has more than {JSON_BYTES_MAX >> 20} MiB")


class _Folder:
    def __init__(self, path: Path) -> None:
        self._path = path

    def has(self, name: str) -> bool:
        leads_out = name.startswith("/") or ".." in name.split("/")
        return not leads_out and (self._path / name).is_file()

    def size(self, name: str) -> int:
        return self._file(name).stat().st_size

    def read_json(self, name: str) -> bytes:
        _require_small(name, self.size(name))
        return self._file(name).read_bytes()

    def in_order(self, names: Iterable[str], consume: Consumer) -> None:
        for name in names:
            with self._file(name).open("rb") as file:
                consume(name, file)

    def _file(self, name: str) -> Path:
        if not self.has(name):
            raise _missing(name)
        return self._path / name


class _Place(NamedTuple):
    offset: int
    size: int


class _TarFile:
    def __init__(self, path: Path) -> None:
        self._path = path
        self._places: dict[str, _Place] = {}
        self._links: dict[str, str] = {}
        self._kept: dict[_Place, bytes] = {}
        self._room = KEPT_BYTES_MAX
        with path.open("rb") as file, decompressed(file) as stream:
            self._scan(ForwardReader(stream))

    def _scan(self, reader: ForwardReader) -> None:
        with opened_tar(reader) as tar:
            for count, entry in enumerate(tar, start=1):
                if count > streams.ENTRIES_MAX:
                    raise Damaged(f"it has more than {streams.ENTRIES_MAX} entries")
                name = posixpath.normpath(entry.name)
                if entry.issym():  # `docker save` stores equal layers once
                    self._links[name] = posixpath.join(posixpath.dirname(name), entry.linkname)
                elif entry.islnk():
                    self._links[name] = entry.linkname
                elif entry.isfile():
                    self._places[name] = _Place(entry.offset_data, entry.size)
                    self._keep_if_json(self._places[name], reader)

    def _keep_if_json(self, place: _Place, reader: ForwardReader) -> None:
        if 0 < place.size <= min(self._room, streams.CHUNK_BYTES):
            content = reader.read(place.size)
            if content.startswith((b"{", b"[")):
                self._kept[place] = content
                self._room -= place.size

    def has(self, name: str) -> bool:
        return self._follow(name) in self._places

    def size(self, name: str) -> int:
        return self._place(name).size

    def read_json(self, name: str) -> bytes:
        place = self._place(name)
        _require_small(name, place.size)
        if place in self._kept:
            return self._kept[place]
        contents: list[bytes] = []
        self.in_order([name], lambda _, file: contents.append(file.read()))
        return contents[0]

    def in_order(self, names: Iterable[str], consume: Consumer) -> None:
        with self._path.open("rb") as file, decompressed(file) as stream:
            for name in sorted(names, key=self._place):
                place = self._place(name)
                stream.seek(place.offset)
                part: io.BufferedReader = io.BufferedReader(_Slice(stream, place.size), streams.CHUNK_BYTES)
                with part:
                    consume(name, part)

    def _follow(self, name: str) -> str:
        name = posixpath.normpath(name)
        for _ in range(LINKS_MAX):
            name = posixpath.normpath(self._links.get(name, name))
        return name

    def _place(self, name: str) -> _Place:
        if not self.has(name):
            raise _missing(name)
        return self._places[self._follow(name)]


class _Slice(io.RawIOBase):
    """The next `size` bytes of a stream."""

    def __init__(self, stream: io.BufferedIOBase, size: int) -> None:
        self._stream = stream
        self._left = size

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        count = self._stream.readinto(memoryview(buffer)[: self._left])
        self._left -= count
        return count
