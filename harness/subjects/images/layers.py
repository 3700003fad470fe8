"""Reads the layers of an image into lists of entries, and checks their digests.

An entry keeps only what is the same for each user and on each file system.  So owners, extended attributes, the bits
setuid and setgid, and fractions of a second are dropped.  The owner may read each file, and change each folder.
"""

from __future__ import annotations

import shutil
import tarfile
from collections.abc import Callable
from enum import Enum, auto
from io import BufferedReader
from pathlib import Path
from typing import NamedTuple

from checkers.words import clip
from harness.subjects.images import streams
from harness.subjects.images.archive import StoredImage
from harness.subjects.images.streams import Damaged, HashingReader, decompressed, opened_tar

LAYERS_MAX = 500
PATH_BYTES_MAX = 4095
LATEST_TIME = 2**31 - 1
"""Some file systems cannot store a later one."""


class Kind(Enum):
    FILE = auto()
    FOLDER = auto()
    SYMBOLIC_LINK = auto()
    HARD_LINK = auto()
    PIPE = auto()
    DEVICE = auto()


class Entry(NamedTuple):
    name: str
    kind: Kind
    mode: int
    time: int
    target: str = ""
    """Of a link."""
    content: str = ""
    """Of a file: the name under which its bytes lie in the folder of contents."""


def read_layers(image: StoredImage, contents: Path, tell: Callable[[float], None]) -> list[list[Entry]]:
    """Return the entries of each layer, from the lowest layer on.  `tell` gets the share that is done.

    Raises Damaged and OSError.
    """
    if len(image.layers) > LAYERS_MAX:
        raise Damaged(f"it has more than {LAYERS_MAX} layers")
    files = image.archive.files
    names = list(dict.fromkeys(image.layers))
    total = max(1, sum(map(files.size, names)))
    reader = _Reader(contents)
    layers: dict[str, _Layer] = {}

    def consume(name: str, file: BufferedReader) -> None:
        done = sum(map(files.size, layers))
        size = files.size(name)
        try:
            # The size of a compressed layer's content is not known, so the bar may wait at the layer's end.
            layers[name] = reader.read(file, lambda position: tell((done + min(position, size)) / total))
        except Damaged as error:
            raise Damaged(f"layer {image.layers.index(name) + 1}: {error}") from None

    files.in_order(names, consume)
    for number, (name, digest) in enumerate(zip(image.layers, image.configuration.layer_digests, strict=True), start=1):
        if layers[name].digest != digest:
            raise Damaged(f"layer {number} does not have the digest that the configuration gives; save the image again")
    return [layers[name].entries for name in image.layers]


class _Layer(NamedTuple):
    entries: list[Entry]
    digest: str


class _Reader:
    """Counts the entries and the bytes of all layers together."""

    def __init__(self, contents: Path) -> None:
        self._contents = contents
        self._entries = 0
        self._bytes = 0

    def read(self, file: BufferedReader, tell_position: Callable[[int], None]) -> _Layer:
        entries = []
        with decompressed(file) as stream:
            reader = HashingReader(stream)
            if stream.peek(1):  # type: ignore[attr-defined]  # `tarfile` refuses an empty file, but an engine does not
                with opened_tar(reader) as tar:
                    for header in tar:
                        entries.append(self._entry(tar, header))
                        tell_position(reader.tell())
            return _Layer(entries, reader.final_digest())

    def _entry(self, tar: tarfile.TarFile, header: tarfile.TarInfo) -> Entry:
        self._entries += 1
        if self._entries > streams.ENTRIES_MAX:
            raise Damaged(f"the image has more than {streams.ENTRIES_MAX} entries")
        for path in (header.name, header.linkname):
            if "\0" in path or len(as_bytes(path)) > PATH_BYTES_MAX:
                raise Damaged(f"{clip(path, 100)!r} is too long for a path, or has a null byte")
        time = int(min(max(0, header.mtime), LATEST_TIME))
        mode = header.mode & 0o777
        if header.isdir():
            return Entry(header.name, Kind.FOLDER, header.mode & 0o1777 | 0o700, time)
        if header.issym():
            return Entry(header.name, Kind.SYMBOLIC_LINK, 0o777, time, target=header.linkname)
        if header.islnk():
            return Entry(header.name, Kind.HARD_LINK, mode, time, target=header.linkname)
        if header.isfifo():
            return Entry(header.name, Kind.PIPE, mode | 0o600, time)
        if header.isdev():
            return Entry(header.name, Kind.DEVICE, mode, time)
        if not header.isfile():
            raise Damaged(f"{clip(header.name, 100)!r} has the unknown type {header.type!r}")
        # Root may run a file that anyone may run, but another owner needs its own bit.
        owner = 0o500 if mode & 0o111 else 0o400
        return Entry(header.name, Kind.FILE, mode | owner, time, content=self._store(tar, header))

    def _store(self, tar: tarfile.TarFile, header: tarfile.TarInfo) -> str:
        self._bytes += max(0, header.size)
        if self._bytes > streams.BYTES_MAX:
            raise Damaged(f"the image has more than {streams.BYTES_MAX >> 30} GiB")
        name = str(self._entries)
        source = tar.extractfile(header)
        assert source is not None
        with source, (self._contents / name).open("xb") as file:
            shutil.copyfileobj(source, file, streams.CHUNK_BYTES)
        return name


def as_bytes(path: str) -> bytes:
    """Return a name or a target as the layer has it."""
    return path.encode("utf-8", "surrogateescape")
