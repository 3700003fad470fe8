"""The extended attributes `user.*` of the files on the disks (xattr(7)).

Files in memory have them only since Linux 6.6, so we keep them ourselves.  A power loss does not undo their changes.
The kernel gets the calls for other attributes and other files.
"""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Callable
from functools import partial

from harness.backends.simulator.lockstep.kernel.abi import NUMBERS, as_int
from harness.backends.simulator.lockstep.kernel.calls import Handler
from harness.backends.simulator.lockstep.kernel.paths import FIRST, SECOND, link_to, reach, read_path
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.tree import Tree

PREFIX = b"user."
NAME_BYTES_MAX, VALUE_BYTES_MAX, FILE_BYTES_MAX = 255, 1 << 16, 1 << 20
CREATE, REPLACE = 1, 2
OF_PATH, OF_LINK, OF_DESCRIPTOR = "", "l", "f"
"""Each call has three forms, which differ by this first letter."""

Attributes = dict[bytes, bytes]
Action = Callable[[Thread, Attributes], int]


class FileAttributes:
    """One serves all machines of a run, because two containers may share a volume."""

    def __init__(self) -> None:
        self._by_inode: dict[int, Attributes] = {}

    def calls(self, disk_device: int) -> dict[int, Handler]:
        actions: dict[str, Action] = {
            "getxattr": partial(_with_name, _get),
            "setxattr": partial(_with_name, _set),
            "removexattr": partial(_with_name, _remove),
            "listxattr": _list,
        }
        return {
            NUMBERS[form + name]: partial(self._handle, disk_device, form, action)
            for name, action in actions.items()
            for form in (OF_PATH, OF_LINK, OF_DESCRIPTOR)
        }

    def _handle(self, disk_device: int, form: str, action: Action, tree: Tree, thread: Thread) -> int:
        if form == OF_DESCRIPTOR:
            path = link_to(thread, as_int(thread.arguments[0]))
        else:
            path = reach(thread, FIRST, follows=form == OF_PATH)
        try:
            status = os.stat(path, follow_symlinks=form != OF_LINK)  # noqa: PTH116
        except OSError:
            return KERNEL
        if status.st_dev != disk_device or not (stat.S_ISREG(status.st_mode) or stat.S_ISDIR(status.st_mode)):
            return KERNEL
        return action(thread, self._by_inode.setdefault(status.st_ino, {}))


def _with_name(action: Callable[[Thread, Attributes, bytes], int], thread: Thread, attributes: Attributes) -> int:
    name = os.fsencode(read_path(thread, SECOND))
    if not name.startswith(PREFIX) or len(name) > NAME_BYTES_MAX:
        return KERNEL
    if name == PREFIX:
        return -errno.EINVAL
    return action(thread, attributes, name)


def _get(thread: Thread, attributes: Attributes, name: bytes) -> int:
    if name not in attributes:
        return -errno.ENODATA
    return _tell(thread, attributes[name], *thread.arguments[2:4])


def _set(thread: Thread, attributes: Attributes, name: bytes) -> int:
    address, size, flags = thread.arguments[2:5]
    if as_int(flags) & ~(CREATE | REPLACE):
        return -errno.EINVAL
    if size > VALUE_BYTES_MAX:
        return -errno.E2BIG
    if flags & CREATE and name in attributes:
        return -errno.EEXIST
    if flags & REPLACE and name not in attributes:
        return -errno.ENODATA
    others = sum(len(other) + len(value) for other, value in attributes.items() if other != name)
    if others + len(name) + size > FILE_BYTES_MAX:
        return -errno.ENOSPC
    attributes[name] = thread.process.memory.read(address, size)
    return 0


def _remove(thread: Thread, attributes: Attributes, name: bytes) -> int:
    return -errno.ENODATA if attributes.pop(name, None) is None else 0


def _list(thread: Thread, attributes: Attributes) -> int:
    return _tell(thread, b"".join(name + b"\0" for name in attributes), *thread.arguments[1:3])


def _tell(thread: Thread, content: bytes, address: int, capacity: int) -> int:
    """With a capacity of 0, the caller asks only for the size."""
    if capacity:
        if len(content) > capacity:
            return -errno.ERANGE
        thread.process.memory.write(address, content)
    return len(content)
