"""Lists a directory as a container would see it, from the container's unpacked image and its binds.

A link on the way is followed inside the container, so it never leads to a file of this machine that is not bound.
"""

from __future__ import annotations

import errno
import os
import stat
import tarfile
from collections.abc import Iterable, Iterator
from pathlib import Path, PurePosixPath
from typing import NamedTuple

ROOT = PurePosixPath("/")
LINKS_MAX = 40
_TYPES = {stat.S_IFDIR: tarfile.DIRTYPE, stat.S_IFLNK: tarfile.SYMTYPE}


class Bind(NamedTuple):
    source: Path
    target: PurePosixPath


def entries_below(directory: PurePosixPath, root: Path, binds: Iterable[Bind]) -> Iterator[tarfile.TarInfo]:
    """Yield two levels below `directory`, with the names that `docker cp` gives them.  Raises OSError."""
    view = _View(root)
    for bind in sorted(binds, key=lambda bind: bind.target):
        view.mount(bind)
    top = view.resolve(directory)
    for child in view.children(top):
        for path in (child, *view.children(child)):
            entry = tarfile.TarInfo(str(directory.name / path.relative_to(top)))
            mode = view.mode(path)
            entry.mode, entry.type = stat.S_IMODE(mode), _TYPES.get(stat.S_IFMT(mode), tarfile.REGTYPE)
            yield entry


class _View:
    """Except for `resolve`, methods take a path that has no link before its last part."""

    def __init__(self, root: Path) -> None:
        self._mounts = {ROOT: root}

    def mount(self, bind: Bind) -> None:
        self._mounts[self.resolve(bind.target)] = bind.source.resolve(strict=True)

    def resolve(self, path: PurePosixPath) -> PurePosixPath:
        resolved, waiting, links = ROOT, list(reversed(path.parts)), 0
        while waiting:
            part = waiting.pop()
            if part.startswith("/"):
                resolved = ROOT
            elif part == "..":
                resolved = resolved.parent
            elif stat.S_ISLNK(self.mode(resolved / part)):
                links += 1
                if links > LINKS_MAX:
                    raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), str(path))
                waiting += reversed(self._on_this_machine(resolved / part).readlink().parts)
            else:
                resolved /= part
        return resolved

    def children(self, path: PurePosixPath) -> list[PurePosixPath]:
        if not stat.S_ISDIR(self.mode(path)):
            return []
        names = {target.relative_to(path).parts[0] for target in self._mounts if path in target.parents}
        folder = self._on_this_machine(path)
        if folder.is_dir():
            names.update(child.name for child in folder.iterdir())
        return [path / name for name in sorted(names)]

    def mode(self, path: PurePosixPath) -> int:
        """What is missing counts as an empty directory, as an engine makes one on the way to a mount."""
        try:
            return self._on_this_machine(path).lstat().st_mode
        except (FileNotFoundError, NotADirectoryError):
            return stat.S_IFDIR | 0o755

    def _on_this_machine(self, path: PurePosixPath) -> Path:
        target = next(above for above in (path, *path.parents) if above in self._mounts)
        return self._mounts[target] / path.relative_to(target)
