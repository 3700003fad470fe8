"""The hash of a program's file, and the version that the file or its package states."""

from __future__ import annotations

import hashlib
import mmap
import os
import re
import zipfile
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import lru_cache
from itertools import islice
from pathlib import Path
from typing import NamedTuple

FILES_MAX = 5000
"""So many files of a directory are looked at."""
SKIPPED_DIRECTORIES = {"__pycache__", "node_modules", "venv", "site-packages"}
_VERSION_IN_NAME = re.compile(r"-(\d[\w.+-]*)(?=\.jar$)")
_GO_MODULE = re.compile(rb"\xe6path\t[^\n]{1,300}\nmod\t[^\t\n]{1,300}\t(v\d[\w.+-]{1,80})\t")
"""The build information that Go's linker writes.  A program that was built from a checkout may have no version."""
_MANIFEST_BYTES_MAX = 1 << 20


class Stamp(NamedTuple):
    """It changes with the file's content.  The time of the last change of state cannot be set back."""

    file: Path
    inode: int
    size: int
    changed_ns: int


def stamp_of(file: Path) -> Stamp:
    """Raises OSError."""
    status = file.stat()
    return Stamp(file, status.st_ino, status.st_size, status.st_ctime_ns)


def sha256_of(*files: Path) -> str:
    """Return the hash of one file, or one of the hashes of several that does not depend on where they lie."""
    hashes = sorted(_sha256(stamp_of(file)) for file in files)
    return hashes[0] if len(hashes) == 1 else hashlib.sha256(" ".join(hashes).encode()).hexdigest()


@lru_cache(maxsize=4 * FILES_MAX)
def _sha256(stamp: Stamp) -> str:
    with stamp.file.open("rb") as stream:
        return hashlib.file_digest(stream, "sha256").hexdigest()


def files_below(directory: Path, suffixes: Iterable[str] = ("",)) -> list[Path]:
    """Return the first files with one of these endings, without hidden directories, caches and installed packages."""
    endings = tuple(suffixes)
    return [file for file in islice(_walk(directory), FILES_MAX) if file.name.endswith(endings) and file.is_file()]


def _walk(directory: Path) -> Iterator[Path]:
    for parent, directories, names in os.walk(directory):
        directories[:] = sorted(
            name for name in directories if not name.startswith(".") and name not in SKIPPED_DIRECTORIES
        )
        yield from (Path(parent, name) for name in sorted(names))


def name_of(file: Path) -> str:
    """Return what all builds are called: "jgroups.jar" for jgroups-5.4.11.Final.jar."""
    return _VERSION_IN_NAME.sub("", file.name)


def version_of(file: Path) -> str:
    """Return the version, or "" if only the program itself could tell it.  Raises OSError."""
    return _version(stamp_of(file))


@lru_cache(maxsize=FILES_MAX)
def _version(stamp: Stamp) -> str:
    real = stamp.file.resolve()
    if in_name := _VERSION_IN_NAME.search(real.name):
        return in_name[1]
    for read in (_of_jar, _of_java, _of_conda_package, _of_go_program):
        with suppress(OSError, ValueError, KeyError, zipfile.BadZipFile):
            if version := read(real):
                return version
    return ""


def _of_jar(file: Path) -> str:
    if file.suffix != ".jar":
        return ""
    with zipfile.ZipFile(file) as jar, jar.open("META-INF/MANIFEST.MF") as manifest:
        found = re.search(rb"^(?:Implementation|Bundle)-Version: ([\w.+-]+)", manifest.read(_MANIFEST_BYTES_MAX), re.M)
    return found[1].decode() if found else ""


def _of_java(file: Path) -> str:
    if file.name != "java":
        return ""
    found = re.search(r'^JAVA_VERSION="([\w.+-]+)"', (file.parent.parent / "release").read_text("utf-8"), re.M)
    return found[1] if found else ""


def _of_conda_package(file: Path) -> str:
    for record in (file.parent.parent / "conda-meta").glob("*-*-*.json"):
        package, version, _build = record.name.rsplit("-", 2)
        if package == file.name:
            return version
    return ""


def _of_go_program(file: Path) -> str:
    with file.open("rb") as stream, mmap.mmap(stream.fileno(), 0, access=mmap.ACCESS_READ) as content:
        at = content.find(b"\xe6path\t")
        found = _GO_MODULE.match(content[at : at + 1000]) if at >= 0 else None
    return found[1].decode() if found else ""
