"""Looks for an image in the archives that the user names by KNHK_IMAGE_ARCHIVES.  The first that has it wins."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path

from harness.subjects.images.archive import OCI_INDEX, SAVED_INDEX, SUFFIX, Archive, StoredImage
from harness.subjects.images.configuration import Platform, this_platform
from harness.subjects.images.names import name_for_saving
from harness.subjects.images.streams import Damaged
from harness.support.errors import BadInput, require

VARIABLE = "KNHK_IMAGE_ARCHIVES"


def named_paths() -> tuple[Path, ...]:
    return _absolute_paths(os.environ.get(VARIABLE, ""))


def variable_for_child() -> dict[str, str]:
    """Return the variable for a process that runs in another directory."""
    return {VARIABLE: os.pathsep.join(map(str, named_paths()))}


@cache
def _absolute_paths(text: str) -> tuple[Path, ...]:
    """The result is kept, because a run may change the current directory."""
    names = text.split(os.pathsep)
    return tuple(Path(os.path.expanduser(name)).absolute() for name in names if name)  # noqa: PTH111  (Path may raise)


def find_in_archives(name: str) -> StoredImage | None:
    """Raises BadInput if an archive cannot be read, or if the archives have the image only for other platforms."""
    return _find(name, named_paths())


@cache
def _find(name: str, paths: tuple[Path, ...]) -> StoredImage | None:
    refusal = None
    for path in _archives_in(paths):
        with archive_errors(path):
            archive = _opened(path)
        others = []
        with archive_errors(path, f"image {name}"):
            for found in archive.find(name):
                if isinstance(found, StoredImage):
                    return found
                others.append(found)
        if others and refusal is None:
            refusal = BadInput(str(path), f"image {name}", wrong_platform(others))
    if refusal is not None:
        raise refusal
    return None


def advice_for_pinned(names: Iterable[str]) -> str:
    """Return the end of a message about images that no archive has.  It is empty if none of them is pinned."""
    for name in sorted(names):
        if (tag := name_for_saving(name)) != name:
            return f"; `docker save` may drop a digest, so give the pinned image the tag {tag}, and save that"
    return ""


def wrong_platform(platforms: Iterable[Platform]) -> str:
    names = sorted({str(platform) for platform in platforms if platform.os != "unknown"})  # that marks an attestation
    return f"it is for {', '.join(names) or 'no platform'}, but this machine needs {this_platform()}"


@contextmanager
def archive_errors(path: Path, place: str = "") -> Iterator[None]:
    try:
        yield
    except Damaged as error:
        raise BadInput(str(path), place, str(error)) from None
    except OSError as error:
        raise BadInput(str(path), place, f"cannot be read: {error.strerror or error}") from None


@cache
def _opened(path: Path) -> Archive:
    return Archive(path)


def _archives_in(paths: Iterable[Path]) -> list[Path]:
    """A folder is an archive itself, or stands for the archives in it."""
    archives = []
    for path in paths:
        with archive_errors(path):
            require(path.exists(), VARIABLE, str(path), "there is no such file or folder")
            if path.is_dir() and not _is_layout(path):
                archives += sorted(child for child in path.iterdir() if SUFFIX.search(child.name) or _is_layout(child))
            else:
                archives.append(path)
    return archives


def _is_layout(path: Path) -> bool:
    return any(os.path.isfile(path / name) for name in (OCI_INDEX, SAVED_INDEX))  # noqa: PTH113  (Path may raise)
