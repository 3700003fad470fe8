"""Identifies the build of a program: the hash of its files, and the version that the file or its package states.

`record` stores both in each run's history, so that a replay can warn if it runs another build.  The program is never
started to ask for its version.  A sweep makes thousands of runs, so both results are cached by the file's `FileStamp`.
"""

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
"""The maximum number of files that are examined in one directory tree."""
SKIPPED_DIRECTORIES = {"__pycache__", "node_modules", "venv", "site-packages"}
"""The names of directories that have caches or installed packages, and not a project's own sources."""
_VERSION_IN_JAR_NAME = re.compile(r"-(\d[\w.+-]*)(?=\.jar$)")
_GO_BUILD_INFO = re.compile(rb"\xe6path\t[^\n]{1,300}\nmod\t[^\t\n]{1,300}\t(v\d[\w.+-]{1,80})\t")
"""The build information that Go's linker writes.  A program that was built from a checkout may have no version."""
_MANIFEST_BYTES_MAX = 1 << 20


class FileStamp(NamedTuple):
    """A cache key that changes whenever the file's content does."""

    file: Path
    inode: int
    size: int
    changed_ns: int
    """The ctime.  Unlike the mtime, a program cannot set it back."""


def stamp_of(file: Path) -> FileStamp:
    """Return the file's current stamp.  Raises OSError."""
    status = file.stat()
    return FileStamp(file, status.st_ino, status.st_size, status.st_ctime_ns)


def sha256_of(*files: Path) -> str:
    """Return the hash of one file, or a combined hash of several that does not depend on their paths or order."""
    hashes = sorted(_cached_sha256(stamp_of(file)) for file in files)
    return hashes[0] if len(hashes) == 1 else hashlib.sha256(" ".join(hashes).encode()).hexdigest()


@lru_cache(maxsize=4 * FILES_MAX)
def _cached_sha256(stamp: FileStamp) -> str:
    with stamp.file.open("rb") as stream:
        return hashlib.file_digest(stream, "sha256").hexdigest()


def files_below(directory: Path, suffixes: Iterable[str] = ("",)) -> list[Path]:
    """Return the files in a directory tree whose names end with one of `suffixes`.

    Only the first FILES_MAX files are examined.  Hidden directories and SKIPPED_DIRECTORIES are not entered.
    """
    endings = tuple(suffixes)
    return [file for file in islice(_walk(directory), FILES_MAX) if file.name.endswith(endings) and file.is_file()]


def _walk(directory: Path) -> Iterator[Path]:
    for parent, directories, names in os.walk(directory):
        to_enter = [name for name in directories if not name.startswith(".") and name not in SKIPPED_DIRECTORIES]
        directories[:] = sorted(to_enter)  # in place, which tells os.walk where to go
        yield from (Path(parent, name) for name in sorted(names))


def name_without_version(file: Path) -> str:
    """Return the name that all builds of a program share, such as "jgroups.jar" for jgroups-5.4.11.Final.jar."""
    return _VERSION_IN_JAR_NAME.sub("", file.name)


def version_of(file: Path) -> str:
    """Return the program's version, or "" if only running it could tell.  Raises OSError."""
    return _cached_version(stamp_of(file))


@lru_cache(maxsize=FILES_MAX)
def _cached_version(stamp: FileStamp) -> str:
    file = stamp.file.resolve()
    if match := _VERSION_IN_JAR_NAME.search(file.name):
        return match[1]
    for read_version in (_jar_version, _java_version, _conda_version, _go_version):
        with suppress(OSError, ValueError, KeyError, zipfile.BadZipFile):
            if version := read_version(file):
                return version
    return ""


def _jar_version(file: Path) -> str:
    """Return the version in a jar's manifest, or ""."""
    if file.suffix != ".jar":
        return ""
    with zipfile.ZipFile(file) as jar, jar.open("META-INF/MANIFEST.MF") as manifest:
        match = re.search(rb"^(?:Implementation|Bundle)-Version: ([\w.+-]+)", manifest.read(_MANIFEST_BYTES_MAX), re.M)
    return match[1].decode() if match else ""


def _java_version(file: Path) -> str:
    """Return the version of bin/java from the file `release` of its JDK, or ""."""
    if file.name != "java":
        return ""
    match = re.search(r'^JAVA_VERSION="([\w.+-]+)"', (file.parent.parent / "release").read_text("utf-8"), re.M)
    return match[1] if match else ""


def _conda_version(file: Path) -> str:
    """Return the version of the conda package that has the program's name, or ""."""
    for record in (file.parent.parent / "conda-meta").glob("*-*-*.json"):
        package, version, _build = record.name.rsplit("-", 2)
        if package == file.name:
            return version
    return ""


def _go_version(file: Path) -> str:
    """Return the version of the main module of a Go program, or ""."""
    with file.open("rb") as stream, mmap.mmap(stream.fileno(), 0, access=mmap.ACCESS_READ) as content:
        offset = content.find(b"\xe6path\t")
        match = _GO_BUILD_INFO.match(content[offset : offset + 1000]) if offset >= 0 else None
    return match[1].decode() if match else ""
