"""Moves a node's paths in the home and in /tmp to its own disk.

All nodes run in one process, so no mount can do that.  A node gets its own version of such a folder when it first
changes something there.  From then on, each of Python's calls with a path in that folder is redirected.  A call that
escapes this meets `file_fence`.
"""

from __future__ import annotations

import builtins
import io
import os
import stat
from collections.abc import Callable
from functools import partial
from pathlib import Path, PurePath
from typing import Any

from harness.backends.simulator.aio.after_import import after_import
from harness.backends.simulator.aio.disk.file_fence import WRITING, require_life
from harness.backends.simulator.aio.disk.files import Files
from harness.backends.simulator.aio.node import AsyncioNode
from harness.backends.simulator.aio.patching import outside, patch
from harness.backends.simulator.private_folder import PrivateFolder
from harness.backends.simulator.undo_logs.unsynced import Unsynced

READS = ("stat", "lstat", "access", "listdir", "scandir", "readlink", "statvfs")
CHANGES = ("mkdir", "rmdir", "remove", "unlink", "chmod", "chown", "utime", "truncate", "chdir")
"""After `chdir`, any relative path may be changed."""
_ORIGINALS = {"home": Path(os.path.expanduser("~")), "tmp": Path("/tmp")}  # noqa: PTH111 (Path may raise)
_LONGEST_FIRST = sorted(_ORIGINALS.items(), key=lambda item: -len(item[1].parts))
_PREFIXES = tuple(str(path) for path in _ORIGINALS.values() if path.name)

Writes = Callable[[tuple[Any, ...], dict[str, Any]], bool]
"""Says from the arguments whether a call changes something."""


def _redirected(disk: Files, given: Any, *, changes: bool) -> Any:
    """Return the path that the node gets for `given`.  It is the same, unless it lies in the node's own version."""
    if not isinstance(given, str | bytes | os.PathLike) or not (changes or disk.own_folders):
        return given
    path = os.fsdecode(given)
    if not path.startswith(_PREFIXES) or path.startswith(f"{disk.root.parent}/"):
        return given
    plain = PurePath(os.path.normpath(path))
    for name, original in _LONGEST_FIRST:
        if original.name and plain.is_relative_to(original):
            folder, inner = PrivateFolder(disk.root / name, original), plain.relative_to(original)
            if changes:
                _make_own(disk, folder, inner)
            is_own = name in disk.own_folders and folder.first_link(inner) is None
            return str(folder.path / inner) if is_own else given
    return given


def _make_own(disk: Files, folder: PrivateFolder, inner: PurePath) -> None:
    if folder.path.name not in disk.own_folders:
        disk.own_folders.add(folder.path.name)
        folder.fill()
        folder.show_start_of(inner, below=PurePath())
    if folder.first_link(inner) is not None:
        folder.make_own(inner)
        if os.path.lexists(copy := folder.path / inner) and stat.S_ISREG((status := copy.lstat()).st_mode):
            disk.records[status.st_ino] = Unsynced(status.st_mtime_ns)  # or it would look like a file of native code


def _call(
    real: Callable[..., Any], places: range, writes: Writes, node: AsyncioNode, *args: Any, **options: Any
) -> Any:
    changes = writes(args, options)
    disk = (require_life(node) if changes else node).host.disk
    moved = [
        outside(_redirected, disk, value, changes=changes) if at in places else value for at, value in enumerate(args)
    ]
    return real(*moved, **options)


def _redirect(owner: object, name: str, writes: Writes, places: range = range(1)) -> None:
    """`places` are those of the paths among the arguments."""
    real = getattr(owner, name)
    patch(owner, name, partial(_call, real, places, writes))
    for functions in (os.supports_fd, os.supports_dir_fd, os.supports_follow_symlinks, os.supports_effective_ids):
        if real in functions:  # `shutil` looks there
            functions.add(getattr(owner, name))


def _has_writing_mode(args: tuple[Any, ...], options: dict[str, Any]) -> bool:
    mode = args[1] if len(args) > 1 else options.get("mode", "r")
    return isinstance(mode, str) and not set(mode).isdisjoint("wax+")


def _has_writing_flags(args: tuple[Any, ...], options: dict[str, Any]) -> bool:
    return bool((args[1] if len(args) > 1 else options.get("flags", 0)) & WRITING)


def _always(*_: object) -> bool:
    return True


def install() -> None:
    """Call this after the other patches of files, which then see only the redirected paths."""
    for name in READS:
        _redirect(os, name, lambda *_: False)
    for name in CHANGES:
        _redirect(os, name, _always)
    for name in ("rename", "replace", "link"):
        _redirect(os, name, _always, range(2))
    _redirect(os, "symlink", _always, range(1, 2))
    _redirect(os, "open", _has_writing_flags)
    for owner in (builtins, io):
        _redirect(owner, "open", _has_writing_mode)
    after_import("sqlite3", lambda module: _redirect(module, "connect", _always))
