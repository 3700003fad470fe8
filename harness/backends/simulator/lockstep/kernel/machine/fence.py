"""Refuses a program's changes of files outside of its machine, as a read-only file system would.

All programs of a run see the files of the real machine.  Without this fence, they would share what they write there,
no power loss would reach it, and a server with a default path could overwrite the user's own data.

Cannot see: a new mode or owner of a file.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path, PurePath

from harness.backends.simulator.lockstep.kernel.abi import Call
from harness.backends.simulator.lockstep.kernel.calls import HANDLERS, Handler
from harness.backends.simulator.lockstep.kernel.isolation import COVERED
from harness.backends.simulator.lockstep.kernel.machine.file_names import CREATES, REMOVES, RENAMES
from harness.backends.simulator.lockstep.kernel.own_folders import OwnFolders
from harness.backends.simulator.lockstep.kernel.paths import AT, AT_SYMLINK_NOFOLLOW, FIRST, OPENS, flags_of_open, reach
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.tree import Tree

WRITING = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC
_PATHS = {number: (path,) for number, path in {**OPENS, **CREATES, **REMOVES, Call.TRUNCATE: FIRST}.items()} | RENAMES
_LOOKS = {Call.LSTAT: FIRST, Call.NEWFSTATAT: AT, Call.STATX: AT, Call.READLINK: FIRST, Call.READLINKAT: AT}
"""These calls can tell a link from a directory."""
_FLAGS_AT = {Call.NEWFSTATAT: 3, Call.STATX: 2}


class Fence:
    """The programs may change `directories` and their own `folders`.  `on_refusal` gets any other path."""

    def __init__(
        self, directories: Sequence[Path], folders: OwnFolders | None, on_refusal: Callable[[str], None]
    ) -> None:
        self.folders = folders
        self._private = [folders.tmp, folders.home] if folders else []
        self._allowed = tuple(f"{path.resolve()}/" for path in (*directories, *(own.path for own in self._private)))
        self._on_refusal = on_refusal
        self._in_memory: set[Path] = set()

    def calls(self, others: Mapping[int, Handler]) -> dict[int, Handler]:
        """Return `others`, with the fence before those that change a file."""
        usual = {**HANDLERS, **others}
        return {**others, **{number: partial(self._handle, usual.get(number)) for number in _PATHS}}

    def calls_of_server(self, others: Mapping[int, Handler]) -> dict[int, Handler]:
        """As `calls`.  A server also finds no links where the real home or /tmp has its data."""
        return self.calls({**others, **{number: partial(self._look, others.get(number)) for number in _LOOKS}})

    def _look(self, usual: Handler | None, tree: Tree, thread: Thread) -> int:
        flags_at = _FLAGS_AT.get(thread.number)
        if self.folders and (flags_at is None or thread.arguments[flags_at] & AT_SYMLINK_NOFOLLOW):
            self.folders.hide_links(reach(thread, _LOOKS[thread.number]))
        return usual(tree, thread) if usual else KERNEL

    def _handle(self, usual: Handler | None, tree: Tree, thread: Thread) -> int:
        if thread.number not in OPENS or flags_of_open(thread) & WRITING:
            for argument in _PATHS[thread.number]:
                path = reach(thread, argument)
                if path and not self._allows(path, thread.number):
                    return -errno.EROFS
        return usual(tree, thread) if usual else KERNEL

    def _allows(self, path: str, number: int) -> bool:
        for folder in self._private:
            if (plain := PurePath(os.path.normpath(path))).is_relative_to(folder.path):
                with suppress(OSError):  # the path then still leads outside
                    folder.make_own(plain.relative_to(folder.path))
        whole = Path(path)
        follows = number in OPENS or number == Call.TRUNCATE
        target = Path(os.path.realpath(whole)) if follows else Path(os.path.realpath(whole.parent), whole.name)
        if f"{target}/".startswith((*self._allowed, "/proc/", "/memfd:")):
            return True
        if target.parent == COVERED:  # shared memory
            self._in_memory.add(target)
            return True
        exists = os.path.lexists(target)
        fails_anyway = (number in CREATES and exists) or (number in REMOVES and not exists)
        is_device = follows and exists and not os.path.isfile(target)  # noqa: PTH113 (Path may raise)
        if fails_anyway or is_device:
            return True
        self._on_refusal(str(target))
        return False

    def clear_memory(self) -> None:
        """Call this when the machine has lost its power."""
        while self._in_memory:
            with suppress(OSError):
                self._in_memory.pop().unlink()
