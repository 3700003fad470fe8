"""The calls that create, truncate, rename or remove a file by its name.  Each tells the machine's disk, and goes on."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from harness.backends.simulator.lockstep.kernel.abi import Call
from harness.backends.simulator.lockstep.kernel.machine.file_steps import FileSteps
from harness.backends.simulator.lockstep.kernel.machine.storage import Storage
from harness.backends.simulator.lockstep.kernel.machine.writes import Watcher
from harness.backends.simulator.lockstep.kernel.paths import (
    AT,
    FIRST,
    OPENS,
    SECOND,
    PathArgument,
    flags_of_open,
    reach,
)
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.tree import Tree
from harness.backends.simulator.undo_logs.ext4 import ALL_BYTES, OpenFile

RENAME_EXCHANGE = 2


CREATES: dict[int, PathArgument] = {
    Call.MKDIR: FIRST,
    Call.MKDIRAT: AT,
    Call.LINK: SECOND,
    Call.LINKAT: PathArgument(3, 2),
    Call.SYMLINK: SECOND,
    Call.SYMLINKAT: PathArgument(2, 1),
}
REMOVES: dict[int, PathArgument] = {Call.UNLINK: FIRST, Call.RMDIR: FIRST, Call.UNLINKAT: AT}
RENAMES: dict[int, tuple[PathArgument, PathArgument]] = {
    Call.RENAME: (FIRST, SECOND),
    Call.RENAMEAT: (AT, PathArgument(3, 2)),
    Call.RENAMEAT2: (AT, PathArgument(3, 2)),
}


class FileNames:
    def __init__(self, disk: Storage, steps: FileSteps) -> None:
        self._disk = disk
        self._steps = steps
        self.watchers: dict[int, Watcher] = {}
        if disk.follows_changes:
            self.watchers = {
                **dict.fromkeys(OPENS, self._open),
                **dict.fromkeys(CREATES, self._create),
                **dict.fromkeys(REMOVES, self._remove),
                **dict.fromkeys(RENAMES, self._rename),
                Call.TRUNCATE: self._truncate,
            }

    def _open(self, tree: Tree, thread: Thread) -> None:
        flags = flags_of_open(thread)
        if not flags & (os.O_CREAT | os.O_TRUNC) or flags & os.O_PATH:
            return
        is_exclusive = flags & os.O_CREAT and flags & os.O_EXCL
        path = _path_of(thread, OPENS[thread.number], follows=not (is_exclusive or flags & os.O_NOFOLLOW))
        if not self._disk.has(path):
            return
        if not os.path.lexists(path):
            if flags & os.O_CREAT:
                self._steps.around_call(tree, "create", path)
                self._disk.will_create(path)
        elif flags & os.O_TRUNC and not is_exclusive:
            self._will_resize(tree, path, 0)

    def _truncate(self, tree: Tree, thread: Thread) -> None:
        path, size = _path_of(thread, FIRST, follows=True), thread.arguments[1]
        if self._disk.has(path) and size < ALL_BYTES:
            self._will_resize(tree, path, size)

    def _will_resize(self, tree: Tree, path: str, size: int) -> None:
        if Path(path).is_symlink() or not Path(path).is_file():
            return
        with Path(path).open("rb", buffering=0) as opened:
            status = os.fstat(opened.fileno())
            if size != status.st_size:
                self._steps.around_call(tree, "truncate", path)
            self._disk.will_resize(OpenFile(opened.fileno(), path, status), size)

    def _create(self, tree: Tree, thread: Thread) -> None:
        path = _path_of(thread, CREATES[thread.number])
        if self._disk.has(path) and not os.path.lexists(path):
            self._steps.around_call(tree, "create", path)
            self._disk.will_create(path, is_link=thread.number in (Call.LINK, Call.LINKAT))

    def _remove(self, tree: Tree, thread: Thread) -> None:
        path = _path_of(thread, REMOVES[thread.number])
        if self._disk.has(path) and os.path.lexists(path):
            self._steps.around_call(tree, "remove", path)
            self._disk.will_remove(path)

    def _rename(self, tree: Tree, thread: Thread) -> None:
        source, target = (_path_of(thread, argument) for argument in RENAMES[thread.number])
        if target and os.path.lexists(source) and (self._disk.has(source) or self._disk.has(target)):
            swaps = thread.number == Call.RENAMEAT2 and bool(thread.arguments[4] & RENAME_EXCHANGE)
            self._steps.around_call(tree, "rename", target if self._disk.has(target) else source)
            self._disk.will_rename(source, target, swaps=swaps)


def _path_of(thread: Thread, argument: PathArgument, *, follows: bool = False) -> str:
    """Return the absolute path without symbolic links, or "" if the call will fail.  The last name may stay a link."""
    path = reach(thread, argument, follows=follows)
    if not path or thread.process.container:  # a container's path has no links left
        return path
    whole = Path(path)
    with suppress(OSError):
        if follows or whole.name == "..":
            return os.path.realpath(whole)
        return f"{os.path.realpath(whole.parent, strict=True)}/{whole.name}"
    return ""
