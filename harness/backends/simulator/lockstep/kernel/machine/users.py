"""The users of a container.  Entry scripts change the owners of files, and then their own user, as with `gosu`.

Without root, a user namespace has only one user.  So the ids of a process are only pretended, and with root too, so
that a run is the same for both.  Each file belongs to the process that asks, and no permission is checked.
"""

from __future__ import annotations

import errno
import os
import socket
import stat
import struct

from harness.backends.simulator.lockstep.kernel.abi import Call, as_int
from harness.backends.simulator.lockstep.kernel.calls import Handler
from harness.backends.simulator.lockstep.kernel.paths import (
    AT,
    AT_SYMLINK_NOFOLLOW,
    FIRST,
    inner_path,
    reach,
    read_path,
)
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.tree import Tree

ID, CREDENTIALS = struct.Struct("<I"), struct.Struct("<iII")
UNCHANGED = 0xFFFFFFFF
GROUPS_MAX = 65536
REAL, EFFECTIVE, SAVED = range(3)
OF_USERS = (Call.GETUID, Call.GETEUID, Call.GETRESUID, Call.SETUID, Call.SETREUID, Call.SETRESUID, Call.SETFSUID)


def _ids_of(thread: Thread) -> tuple[int, int, int]:
    """Return the users or the groups, whichever the thread's call is about."""
    ids = thread.process.ids
    return ids.users if thread.number in OF_USERS else ids.groups


def _get_real(tree: Tree, thread: Thread) -> int:
    return _ids_of(thread)[REAL]


def _get_effective(tree: Tree, thread: Thread) -> int:
    return _ids_of(thread)[EFFECTIVE]


def _get_all(tree: Tree, thread: Thread) -> int:
    for address, value in zip(thread.arguments, _ids_of(thread), strict=False):
        thread.process.memory.write(address, ID.pack(value))
    return 0


def _set(tree: Tree, thread: Thread) -> int:
    """The group may change for as long as it is root's: `setpriv` keeps that right while it changes its user.

    Afterwards it may not, because servers such as sshd try whether they can get it back.
    """
    process, old = thread.process, _ids_of(thread)
    is_root = 0 in (process.ids.users[EFFECTIVE], old[EFFECTIVE])
    new = _wanted_ids(thread, old, is_root=is_root)
    if not (is_root or set(new).issubset(old)):
        return -errno.EPERM
    if thread.number in OF_USERS:
        process.ids = process.ids._replace(users=new)
    else:
        process.ids = process.ids._replace(groups=new)
    return 0


def _wanted_ids(thread: Thread, old: tuple[int, int, int], *, is_root: bool) -> tuple[int, int, int]:
    first, second, third = (argument & UNCHANGED for argument in thread.arguments[:3])
    if thread.number in (Call.SETUID, Call.SETGID):
        return (first, first, first) if is_root else (old[REAL], first, old[SAVED])
    real = old[REAL] if first == UNCHANGED else first
    effective = old[EFFECTIVE] if second == UNCHANGED else second
    if thread.number in (Call.SETRESUID, Call.SETRESGID):
        return real, effective, old[SAVED] if third == UNCHANGED else third
    changes_saved = first != UNCHANGED or second not in (UNCHANGED, old[REAL])  # see setreuid(2)
    return real, effective, effective if changes_saved else old[SAVED]


def _get_groups(tree: Tree, thread: Thread) -> int:
    capacity, groups = as_int(thread.arguments[0]), thread.process.ids.further_groups
    if capacity < 0 or 0 < capacity < len(groups):
        return -errno.EINVAL
    if capacity and groups:
        thread.process.memory.write(thread.arguments[1], b"".join(map(ID.pack, groups)))
    return len(groups)


def _set_groups(tree: Tree, thread: Thread) -> int:
    process, count = thread.process, as_int(thread.arguments[0])
    if not 0 <= count <= GROUPS_MAX:
        return -errno.EINVAL
    listed = process.memory.read(thread.arguments[1], count * ID.size)
    groups = sorted(group for (group,) in ID.iter_unpack(listed))
    process.ids = process.ids._replace(further_groups=tuple(groups))
    return 0


def _change_owner(tree: Tree, thread: Thread) -> int:
    """It changes nothing, but still fails for a missing file."""
    argument = AT if thread.number == Call.FCHOWNAT else FIRST
    if thread.number == Call.FCHOWN or not read_path(thread, argument):  # the call names a descriptor
        return 0
    follows = thread.number == Call.CHOWN
    if thread.number == Call.FCHOWNAT:
        follows = not thread.arguments[4] & AT_SYMLINK_NOFOLLOW
    if os.path.lexists(reach(thread, argument, follows=follows)):
        return 0
    is_link_of_proc = os.path.lexists(reach(thread, argument))  # such as /dev/stdout, which we cannot follow
    return 0 if is_link_of_proc or read_path(thread, argument).startswith("/proc/") else -errno.ENOENT


def _get_option(tree: Tree, thread: Thread) -> int:
    """Databases admit a client on a Unix socket by its user."""
    number, level, option, value_at = thread.arguments[:4]
    if (as_int(level), as_int(option)) != (socket.SOL_SOCKET, socket.SO_PEERCRED):
        return KERNEL
    try:
        with socket.socket(fileno=thread.process.borrow(as_int(number))) as copy:
            pid, _, _ = CREDENTIALS.unpack(copy.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, CREDENTIALS.size))
    except OSError:
        return KERNEL
    for peer in tree.visible_processes():
        if peer.pid == pid:
            credentials = CREDENTIALS.pack(peer.own_pid, peer.ids.users[EFFECTIVE], peer.ids.groups[EFFECTIVE])
            thread.process.memory.write(value_at, credentials)
            return 0
    return KERNEL


def _change_root(tree: Tree, thread: Thread) -> int:
    """Servers such as HAProxy and sshd lock themselves in a directory.  We must then look for their files there."""
    process = thread.process
    assert process.container is not None
    root, path = inner_path(thread, FIRST)
    if not path:
        return -errno.ENOENT
    try:
        outer = root.outer_of(path)
        mode = os.stat(outer).st_mode  # noqa: PTH116
    except OSError as error:
        return -(error.errno or errno.ENOENT)
    if not stat.S_ISDIR(mode):
        return -errno.ENOTDIR
    if process.ids.users[EFFECTIVE] != 0:
        return -errno.EPERM
    process.root = process.container.root.nested(outer)
    return KERNEL


CALLS: dict[int, Handler] = {
    **dict.fromkeys((Call.GETUID, Call.GETGID), _get_real),
    **dict.fromkeys((Call.GETEUID, Call.GETEGID, Call.SETFSUID, Call.SETFSGID), _get_effective),
    **dict.fromkeys((Call.GETRESUID, Call.GETRESGID), _get_all),
    **dict.fromkeys((Call.SETUID, Call.SETGID, Call.SETREUID, Call.SETREGID, Call.SETRESUID, Call.SETRESGID), _set),
    **dict.fromkeys((Call.CHOWN, Call.FCHOWN, Call.LCHOWN, Call.FCHOWNAT), _change_owner),
    Call.GETGROUPS: _get_groups,
    Call.SETGROUPS: _set_groups,
    Call.GETSOCKOPT: _get_option,
    Call.CHROOT: _change_root,
}
