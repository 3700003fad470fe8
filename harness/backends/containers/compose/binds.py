"""Copies what a service may write among the user's files.  The service gets the copy, so the original never changes.

A copy has the owners, modes and times of the original.  It lacks `.git`, stored runs and the directories of runs,
because a project often binds its whole directory.
"""

from __future__ import annotations

import os
import re
import shutil
import stat
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path

from harness.backends.containers.compose.definitions import literal
from harness.backends.local.leftovers import PREFIX
from harness.subjects.compose.project import ComposeProject, Container
from harness.subjects.compose.refusals import why_no_bind
from harness.support.errors import BadInput

COPY_BYTES_MAX = 256 << 20
COPY_FILES_MAX = 50_000
"""Each run makes the copies anew."""
_STORED_RUN = re.compile(r"\d{8}T\d{6}\.\d{6}Z-\d+")


def entries_of(path: Path) -> Iterator[tuple[Path, os.stat_result]]:
    """Yield `path` and all below it that is copied, with a directory after its content.  Links are not followed."""
    status = path.lstat()
    if stat.S_ISDIR(status.st_mode):
        for child in sorted(path.iterdir()):
            if not _is_left_out(child):
                yield from entries_of(child)
    if stat.S_IFMT(status.st_mode) in (stat.S_IFDIR, stat.S_IFREG, stat.S_IFLNK):
        yield path, status


def _is_left_out(path: Path) -> bool:
    """A store may lie anywhere, and a project may have its own "store".  So it is known by the runs in it."""
    if path.name == ".git" or path.name.startswith(PREFIX):
        return True
    if path.is_symlink() or not path.is_dir():
        return False
    return any(_STORED_RUN.fullmatch(child.name) for child in path.iterdir())


def written_binds(containers: Sequence[Container]) -> dict[Path, Container]:
    """Return the user's paths that a service may write, each with such a container."""
    return {
        Path(literal(mount["source"])): container
        for container in containers
        for mount in container.spec.get("volumes", ())
        if mount["type"] == "bind" and not mount.get("read_only")
    }


def bind_refusals(project: ComposeProject, source: str, *, only_sizes: bool = False) -> Iterator[BadInput]:
    """Yield a refusal for each writable bind that a run cannot copy.

    `only_sizes` is for a process that may have fewer rights than a run.  It passes over what it cannot read.
    """
    for path, container in written_binds((*project.nodes, *project.jobs)).items():
        if why_no_bind(path, read_only=False):  # it has another refusal
            continue
        why = None
        with suppress(OSError):
            why = _why_too_large(path) if only_sizes else why_not_copied(path)
        if why:
            problem = f"each run gets a copy of the writable bind {path}, but {why}; add :ro, or use a volume"
            yield BadInput(source, f"services.{container.service}.volumes", problem)


@cache
def why_not_copied(source: Path) -> str | None:
    """Return one line if `source` is too large for a copy in each run, or cannot be read."""
    try:
        return _why_too_large(source)
    except OSError as error:
        return f"{error.filename} cannot be read ({error.strerror})"


def _why_too_large(source: Path) -> str | None:
    """Raises OSError."""
    if not source.exists():
        return None
    size = 0
    for files, (_, status) in enumerate(entries_of(source.resolve()), start=1):
        size += status.st_size
        if files > COPY_FILES_MAX:
            return f"it has more than {COPY_FILES_MAX:,} files"
    return f"it has {size >> 20:,} MiB, and the limit is {COPY_BYTES_MAX >> 20}" if size > COPY_BYTES_MAX else None


def copy(source: Path, target: Path, *, with_owners: bool = True) -> None:
    """Copy a file, or the content of a directory.  Raises OSError."""
    source = source.resolve()
    for path, status in entries_of(source):
        new = target / path.relative_to(source)
        new.parent.mkdir(parents=True, exist_ok=True)
        if stat.S_ISDIR(status.st_mode):
            new.mkdir(exist_ok=True)
        else:
            shutil.copyfile(path, new, follow_symlinks=False)
        if with_owners:
            os.chown(new, status.st_uid, status.st_gid, follow_symlinks=False)
        if not stat.S_ISLNK(status.st_mode):
            new.chmod(stat.S_IMODE(status.st_mode))
            os.utime(new, ns=(status.st_atime_ns, status.st_mtime_ns))
