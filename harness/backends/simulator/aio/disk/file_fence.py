"""Decides who may change which path, and notices the native writers that announce themselves.

A node may change only its own disk and the shared directory.  Python's audit events tell of each change of a name
before it happens, whichever function makes it.  A change elsewhere ends the run, because all nodes would see it.

A dead life must change nothing, since the next life has its disk.  Yet its code can run: the rest of a callback after a
trigger's kill, or a finalizer.  Such code gets the exception `Gone` at its first file call.
"""

from __future__ import annotations

import gc
import os
import posix  # has the functions of `os` without the patches
import stat
import sys
from pathlib import Path
from typing import Any, NamedTuple, cast
from urllib.parse import unquote, urlsplit

from harness.backends.simulator.aio import audit_hook, fence, running, threads
from harness.backends.simulator.aio.disk.handles import descriptors
from harness.backends.simulator.aio.node import AsyncioNode, running_node
from harness.backends.simulator.file_sites import site_name
from harness.backends.simulator.undo_logs.file_names import Naming
from harness.support.frames import is_theirs

WRITING = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC
DEVICES = ("/dev/null", "/dev/stdout", "/dev/stderr")


class _Positions(NamedTuple):
    """Where the arguments of an audit event have a changed path, and its `dir_fd`."""

    path: int
    dir_fd: int | None = None


_CHANGES = {
    "os.rename": [_Positions(0, dir_fd=2), _Positions(1, dir_fd=3)],
    "os.link": [_Positions(0, dir_fd=2), _Positions(1, dir_fd=3)],
    "os.symlink": [_Positions(1, dir_fd=2)],
    "os.remove": [_Positions(0, dir_fd=1)],
    "os.rmdir": [_Positions(0, dir_fd=1)],
    "os.mkdir": [_Positions(0, dir_fd=2)],
    "os.chmod": [_Positions(0, dir_fd=2)],
    "os.chown": [_Positions(0, dir_fd=3)],
    "os.utime": [_Positions(0, dir_fd=3)],
    "open": [_Positions(0)],
    "os.truncate": [_Positions(0)],
    "os.setxattr": [_Positions(0)],
    "os.removexattr": [_Positions(0)],
}
_ON_LINKS = ("os.rename", "os.remove", "os.rmdir", "os.mkdir", "os.symlink")
"""These act on a symbolic link itself, and not on its target."""
_CREATIONS = {"os.mkdir": Naming.CREATE, "os.link": Naming.LINK, "os.symlink": Naming.CREATE}
_REMOVALS = ("os.remove", "os.rmdir")
_SQLITE_WRITES_NO_FILE = {"mode=memory", "vfs=memdb", "mode=ro", "immutable=1"}
_NATIVE_SYNCS = {"fsync", "fdatasync", "syncfs", "sync"}
if sys.platform == "darwin":
    _NATIVE_SYNCS |= {"fcntl", "sync_volume_np", "fsync_volume_np"}  # `fcntl` has F_FULLFSYNC
_EVENTS = {*_CHANGES, "sqlite3.connect", "sqlite3.connect/handle", "ctypes.dlsym", "import"}
collecting = False
"""The garbage collector runs.  A finalizer may then belong to any life, even a dead one."""


class Gone(SystemExit):
    """Stops code that has no living node."""


def require_life(node: AsyncioNode | None) -> AsyncioNode:
    if collecting or node is None or not node.alive:
        threads.halt()
        raise Gone
    return node


def report_step(node: AsyncioNode, action: str, path: str, *, before: bool = False) -> None:
    """Report a step on a file in the data directory.  If a fault kills the node at that step, this does not return."""
    host = node.host
    if host.watch is None or running.node is not node or collecting or not is_below(path, host.disk.path):
        return
    require_life(node)
    host.disk.step_at = node.now
    host.watch(action, site_name(path, str(host.disk.path)), before)
    host.disk.step_at = 0
    require_life(node)


def _follow(node: running.Life) -> None:
    posix.chdir(cast(AsyncioNode, node).host.disk.cwd)


def enter_directory(node: AsyncioNode) -> None:
    """Until a program uses files, all data directories are alike, so the working directory need not follow it."""
    if _follow not in running.on_switch:
        running.on_switch.append(_follow)
        _follow(node)


def locate(node: AsyncioNode, path: Any, dir_fd: int | None = None, *, follow: bool = True) -> str:
    """Return the absolute path that the node means.  With `follow`, a symbolic link at its end is resolved, too."""
    name = os.fsdecode(path)
    if name in DEVICES:
        return name
    base = node.host.disk.cwd
    if dir_fd is not None and dir_fd >= 0:
        base = descriptors[dir_fd].path if dir_fd in descriptors else f"/dev/fd/{dir_fd}"
    joined = name if name.startswith("/") else f"{base}/{name}"
    if is_below(joined, node.host.disk.root) and _is_resolved(joined):
        found = joined
    elif follow:
        found = os.path.realpath(Path(base, name))
    else:
        whole = Path(base, name)
        directory = os.path.realpath(whole.parent)
        found = os.path.normpath(f"{directory}/{whole.name}")
    if not name.startswith("/") or is_below(found, node.host.disk.root):
        enter_directory(node)
    return found


def _is_resolved(path: str) -> bool:
    """Return whether this absolute path is in normal form and has no symbolic link, so that `realpath` would keep it.

    Most paths are.  `realpath` is several times slower, because each of its calls of `lstat` passes the patches.
    """
    prefix = ""
    for part in path.split("/")[1:]:
        if part in ("", ".", ".."):
            return False
        prefix = f"{prefix}/{part}"
        try:
            if stat.S_ISLNK(posix.lstat(prefix).st_mode):
                return False
        except OSError:  # `realpath` keeps a name that does not exist
            continue
    return True


def is_below(path: str, directory: Path) -> bool:
    return f"{path}/".startswith(f"{directory}/")


def is_own(node: AsyncioNode, path: str) -> bool:
    return is_below(path, node.host.disk.root) or is_below(path, node.place.shared)


def require_own(node: AsyncioNode, path: str) -> None:
    if not is_own(node, path) and path not in DEVICES:
        fence.end_run(f"{fence.place()} changes {path!r}, which all nodes would share; use a path in node.data")


def _change(node: AsyncioNode | None, event: str, arguments: tuple[Any, ...]) -> None:
    paths = []
    for positions in _CHANGES[event]:
        path = arguments[positions.path]
        if isinstance(path, int):  # a descriptor, whose path was checked when it was opened
            continue
        node = require_life(node)
        dir_fd = None if positions.dir_fd is None else arguments[positions.dir_fd]
        found = locate(node, path, dir_fd, follow=event not in _ON_LINKS)
        exists = os.path.lexists(found)
        fails_anyway = (event == "os.mkdir" and exists) or (event in _REMOVALS and not exists)
        if not fails_anyway:
            require_own(node, found)
            node.host.disk.keep_power_until(node.now)
        paths.append(found)
    if node is None or not paths:
        return
    if event == "os.rename":
        report_step(node, "rename", paths[1], before=True)
        node.host.disk.will_change_name(Naming.RENAME, Path(paths[1]), Path(paths[0]))
    elif (event in _REMOVALS and exists) or (event in _CREATIONS and not exists):
        report_step(node, "remove" if exists else "create", paths[-1], before=True)
        node.host.disk.will_change_name(Naming.REMOVE if exists else _CREATIONS[event], Path(paths[-1]))


def _connect(node: AsyncioNode, name: str) -> None:
    options = []
    if name.startswith("file:"):
        uri = urlsplit(name)
        name = unquote(uri.path)
        options = uri.query.split("&")
    if name in ("", ":memory:") or _SQLITE_WRITES_NO_FILE.intersection(options):
        return
    path = locate(node, name)
    require_own(node, path)
    if is_below(path, node.host.disk.root):
        node.host.disk.native = f"sqlite3 writes {Path(path).name} ({fence.place()})"


def _audit(event: str, arguments: tuple[Any, ...]) -> None:
    node = running_node()
    if node is None and not collecting:  # the simulator's own call
        return
    if event in _CHANGES:
        caller = sys._getframe(2)  # the frame between is that of `audit_hook`
        caches_code = caller.f_code.co_filename.startswith("<frozen importlib")
        if caches_code:
            return
        if event != "open" or arguments[2] & WRITING:
            _change(node, event, arguments)
    elif event == "sqlite3.connect":
        _connect(require_life(node), os.fsdecode(arguments[0]))
    elif node is not None:
        _note_native_code(node, event, arguments)


def _note_native_code(node: AsyncioNode, event: str, arguments: tuple[Any, ...]) -> None:
    """Native code may use relative paths, and no event tells of that.  So the working directory must be right."""
    if event == "sqlite3.connect/handle":
        node.host.disk.handles.add_database(arguments[0])
    elif event == "ctypes.dlsym":
        enter_directory(node)
        symbol = arguments[1]
        if symbol in _NATIVE_SYNCS:
            node.host.disk.native = f"native code syncs ({fence.place()})"
            node.host.disk.native_files.may_sync_any = True
    else:  # an import, which has a file only if it loads an extension
        module, file = arguments[:2]
        if file and (is_theirs(file) or "dbm" in module):
            enter_directory(node)


def install() -> None:
    def note(phase: str, _: object) -> None:
        global collecting
        collecting = phase == "start"

    report = sys.unraisablehook

    def report_unless_gone(failure: sys.UnraisableHookArgs) -> None:
        if failure.exc_type is not Gone:
            report(failure)

    sys.unraisablehook = report_unless_gone
    gc.callbacks.append(note)
    audit_hook.listen(_EVENTS, _audit)
