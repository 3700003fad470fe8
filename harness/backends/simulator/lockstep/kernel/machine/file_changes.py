"""Tells `FileTimes` of each call that sets the time of a file or a directory.

The kernel's own times cannot show a change.  Before Linux 6.13 they move only every few real milliseconds, and that may
be many virtual seconds.  A store into a shared map makes no call, so only the `mmap` counts.
"""

from __future__ import annotations

import mmap
import os
from collections.abc import Callable, Mapping
from contextlib import ExitStack, suppress
from functools import partial
from typing import NamedTuple

from harness.backends.simulator.lockstep.kernel.abi import Call, as_int
from harness.backends.simulator.lockstep.kernel.calls import HANDLERS, Handler
from harness.backends.simulator.lockstep.kernel.machine.file_facts import FileTimes
from harness.backends.simulator.lockstep.kernel.machine.file_identities import FileIdentities, Identity
from harness.backends.simulator.lockstep.kernel.machine.file_names import CREATES, REMOVES, RENAMES
from harness.backends.simulator.lockstep.kernel.machine.storage import opened
from harness.backends.simulator.lockstep.kernel.machine.writes import COPIES, WRITES
from harness.backends.simulator.lockstep.kernel.paths import (
    AT,
    AT_SYMLINK_NOFOLLOW,
    FIRST,
    OPENS,
    PathArgument,
    flags_of_open,
    reach_as_mounted,
)
from harness.backends.simulator.lockstep.kernel.process import Kind, Thread
from harness.backends.simulator.lockstep.kernel.root import path_behind
from harness.backends.simulator.lockstep.kernel.scheduler import WAITS
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.tree import Tree

Note = Callable[[Tree, Thread], None]
TOUCHES = {Call.TRUNCATE: FIRST, Call.UTIME: FIRST, Call.UTIMES: FIRST, Call.FUTIMESAT: AT, Call.UTIMENSAT: AT}
NAMES = {**CREATES, **REMOVES, Call.MKNOD: FIRST, Call.MKNODAT: AT}


class Name(NamedTuple):
    """`directory` is our descriptor, because the program may change its working directory before we look again."""

    directory: int
    name: str

    def inode(self) -> int | None:
        with suppress(OSError):
            return os.lstat(self.name, dir_fd=self.directory).st_ino
        return None


class FileChanges:
    def __init__(self, identities: FileIdentities, times: FileTimes) -> None:
        self._identities = identities
        self._times = times

    def calls(self, others: Mapping[int, Handler]) -> dict[int, Handler]:
        """Return `others`, with the handlers that see a call after them."""
        notes: dict[int, Note] = {
            **dict.fromkeys(WRITES, self._write),
            **dict.fromkeys((Call.FTRUNCATE, Call.FALLOCATE), partial(self._change_descriptor, 0)),
            **{number: partial(self._change_descriptor, copy.target) for number, copy in COPIES.items()},
            **dict.fromkeys(OPENS, self._open),
            **dict.fromkeys(TOUCHES, self._touch),
            **{number: partial(self._change_name, argument) for number, argument in NAMES.items()},
            **dict.fromkeys(RENAMES, self._rename),
            Call.MMAP: self._map,
        }
        usual = {**HANDLERS, **others}
        return {**others, **{number: partial(_noted, usual.get(number), note) for number, note in notes.items()}}

    def note_write(self, tree: Tree, descriptor: int) -> None:
        """`descriptor` is ours."""
        self._times.note_change(self._key_of(descriptor), tree.scheduler.wall_time())

    def _key_of(self, descriptor: int) -> Identity | None:
        status = os.fstat(descriptor)
        if status.st_dev == self._identities.disk_device:
            return FileTimes.key_on_disk(status)
        if self._identities.goes_by_path(status):
            return self._identities.by_path(path_behind(descriptor))
        return None

    def _key_at(self, name: Name) -> Identity | None:
        with suppress(OSError), opened(f"/proc/self/fd/{name.directory}/{name.name}", os.O_PATH | os.O_NOFOLLOW) as fd:
            return self._key_of(fd)
        return None

    def _change_descriptor(self, place: int, tree: Tree, thread: Thread) -> None:
        descriptor = thread.process.descriptor(as_int(thread.arguments[place]))
        if descriptor.kind not in (Kind.PIPE, Kind.SOCKET):
            self.note_write(tree, descriptor.fd)

    def _write(self, tree: Tree, thread: Thread) -> None:
        if thread.arguments[2]:  # the number of bytes, or of buffers
            self._change_descriptor(0, tree, thread)

    def _map(self, tree: Tree, thread: Thread) -> None:
        rights, flags = thread.arguments[2:4]
        if rights & mmap.PROT_WRITE and flags & mmap.MAP_SHARED and not flags & mmap.MAP_ANONYMOUS:
            self._change_descriptor(4, tree, thread)

    def _touch(self, tree: Tree, thread: Thread) -> None:
        argument = TOUCHES[thread.number]
        if argument.directory is not None and not thread.arguments[argument.path]:  # as in futimens(3)
            self._change_descriptor(argument.directory, tree, thread)
            return
        means_link = thread.number == Call.UTIMENSAT and thread.arguments[3] & AT_SYMLINK_NOFOLLOW
        self._change_path(argument, tree, thread, follows=not means_link)

    def _change_path(self, argument: PathArgument, tree: Tree, thread: Thread, *, follows: bool) -> None:
        path = reach_as_mounted(thread, argument, follows=follows)
        with opened(path, os.O_PATH if follows else os.O_PATH | os.O_NOFOLLOW) as descriptor:
            self.note_write(tree, descriptor)

    def _open(self, tree: Tree, thread: Thread) -> None:
        flags = flags_of_open(thread)
        if flags & os.O_CREAT:
            self._change_name(OPENS[thread.number], tree, thread)
        if flags & os.O_TRUNC and not flags & (os.O_EXCL | os.O_PATH):
            self._change_path(OPENS[thread.number], tree, thread, follows=True)

    def _change_name(self, argument: PathArgument, tree: Tree, thread: Thread) -> None:
        """The call may fail, or find its file there already.  So we compare the name's file before and after it."""
        now, is_link = tree.scheduler.wall_time(), thread.number in (Call.LINK, Call.LINKAT)

        def compare() -> None:
            if name.inode() != inode:
                self._times.note_change(self._key_of(name.directory), now)
                if not is_link:
                    self._times.note_change(self._key_at(name), now)

        with ExitStack() as directories:
            name = _name_in(thread, argument, directories)
            inode = name.inode()
            _after_call(tree, compare, directories.pop_all())

    def _rename(self, tree: Tree, thread: Thread) -> None:
        now = tree.scheduler.wall_time()

        def compare() -> None:
            if source.inode() != inode:
                self._times.note_change(self._key_of(source.directory), now)
                self._times.note_change(self._key_of(target.directory), now)
                self._times.note_rename(old_key, self._key_at(target))

        with ExitStack() as directories:
            source, target = (_name_in(thread, argument, directories) for argument in RENAMES[thread.number])
            inode, old_key = source.inode(), self._key_at(source)
            _after_call(tree, compare, directories.pop_all())


def _noted(usual: Handler | None, note: Note, tree: Tree, thread: Thread) -> int:
    answer = usual(tree, thread) if usual else KERNEL
    if answer == KERNEL or answer >= 0 or (answer == WAITS and thread.is_in_sync):
        try:  # noqa: SIM105 (`suppress` would cost a tenth of a held call)
            note(tree, thread)
        except OSError:  # there is no such file, so the call will fail too
            pass
    return answer


def _name_in(thread: Thread, argument: PathArgument, directories: ExitStack) -> Name:
    parent, _, name = reach_as_mounted(thread, argument, follows=False).rstrip("/").rpartition("/")
    return Name(directories.enter_context(opened(parent, os.O_PATH)), name)


def _after_call(tree: Tree, compare: Callable[[], None], directories: ExitStack) -> None:
    """The disk's own step comes last, because it may kill the program."""
    step_of_disk = tree.after_call

    def finish() -> None:
        with directories, suppress(OSError):
            compare()
        if step_of_disk is not None:
            step_of_disk()

    tree.after_call = finish
