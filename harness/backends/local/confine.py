"""Keeps what a process of a real node writes on that node's own disk.

The process gets a mount namespace, in which each directory of the machine is an overlay.  So it reads the machine's
files, and its changes go to a *layer* of the node.  What cannot have an overlay is read-only.  The run's own directory
stays as it is, because it has `node.data`.

    NODE/layers/PLACE/upper   what the node has changed in a *place*, such as its home.  It lies on the node's disk
    NODE/views/PLACE          the overlay, which is then bound over the place

To unmount an overlay syncs its disk, and a node's namespace ends with each kill.  So if the disk can lose power, the
harness mounts the views, and keeps them until after the power loss.  Otherwise each start mounts views that never sync.

This script is `python -I -S confine.py JSON PROGRAM ARGUMENT...`, so it imports only the standard library.
"""

import ctypes
import json
import os
import re
import signal
import struct
import sys
from contextlib import suppress
from typing import Any

NEWNS, NEWUSER = 0x20000, 0x10000000
MS_BIND, MS_REC, MS_SLAVE = 0x1000, 0x4000, 0x80000
MOUNT_SETATTR, AT_FDCWD, READ_ONLY = 442, -100, 1
LAYERS, VIEWS, UPPER = "layers", "views", "upper"
UNCONFINED = "unconfined"
"""This file in the node's folder says why the node could write anywhere."""
OF_THE_KERNEL = ("/proc", "/sys", "/dev")
ENTRIES_MAX = 1000
_libc = ctypes.CDLL(None, use_errno=True)


def check(result: int, what: str) -> None:
    if result:
        raise OSError(f"{what}: {os.strerror(ctypes.get_errno())}")


def mount(source: str, target: str, kind: str = "", flags: int = 0, options: str = "") -> None:
    words = map(os.fsencode, (source, target, kind))
    check(_libc.mount(*words, flags, os.fsencode(options) or None), f"mount {target}")


def become(user: int, group: int, namespaces: int = 0) -> None:
    """Take these ids in a new user namespace, which maps them to the present ones.  So this needs no root."""
    lines = {"setgroups": "deny", "uid_map": f"{user} {os.geteuid()} 1", "gid_map": f"{group} {os.getegid()} 1"}
    check(_libc.unshare(NEWUSER | namespaces), "a user namespace, which another user than root needs")
    for name, line in lines.items():
        with open(f"/proc/self/{name}", "w") as file:
            file.write(line)


def is_below(path: str, directory: str) -> bool:
    return f"{path}/".startswith(f"{directory}/")


def name_of(place: str) -> str:
    """Return the name of the place's layer and view.  It has no sign that the options of a mount would misread."""
    return re.sub(r"[^\w.]", "-", place[1:])


def mount_view(folder: str, place: str, *, is_root: bool, syncs: bool) -> None:
    """`folder` is the node's.  Raises OSError."""
    layer, view = f"{folder}/{LAYERS}/{name_of(place)}", f"{folder}/{VIEWS}/{name_of(place)}"
    work = f"{layer}/work"
    for directory in (f"{layer}/{UPPER}", work, view):
        os.makedirs(directory, exist_ok=True)
    os.chmod(f"{layer}/{UPPER}", os.stat(place).st_mode | 0o700)
    with suppress(OSError):  # an earlier view without syncs has left this, and it would stop the mount
        os.chmod(f"{work}/work", 0o700)
        os.unlink(f"{work}/work/incompat/volatile/dirty")
        os.removedirs(f"{work}/work/incompat/volatile")
    os.makedirs(work, exist_ok=True)
    lower = os.open(place, os.O_PATH)
    try:
        options = f"lowerdir=/proc/self/fd/{lower},upperdir={layer}/{UPPER},workdir={work},index=off"
        mount(
            "overlay", view, "overlay", 0, options + ("" if syncs else ",volatile") + ("" if is_root else ",userxattr")
        )
    finally:
        os.close(lower)


def _mount_points() -> list[str]:
    with open("/proc/self/mountinfo", "rb") as lines:
        escaped = [line.split()[4] for line in lines]
    return sorted({os.fsdecode(re.sub(rb"\\(\d{3})", lambda code: bytes([int(code[1], 8)]), path)) for path in escaped})


def _show(original: int, target: str) -> None:
    """Bind a file or a directory, by its descriptor, to a path that may not exist yet."""
    source = f"/proc/self/fd/{original}"
    if os.path.isdir(source):
        os.makedirs(target, exist_ok=True)
    elif not os.path.lexists(target):
        os.close(os.open(target, os.O_CREAT))
    mount(source, target, flags=MS_BIND | MS_REC)


def enter(node: dict[str, Any]) -> None:
    """Confine this process, whose mounts no other process sees.  `own_disk.Confinement` has the keys of `node`."""
    folder, run = node["folder"], os.path.dirname(node["folder"])
    mounts = _mount_points()
    covers = {run: run}
    shown = {*node["sockets"], *(path for path in mounts if not is_below(path, run))}
    for place in (*node["own"], *node["elsewhere"]):
        view = f"{folder}/{VIEWS}/{name_of(place)}"
        try:
            if view not in mounts:
                mount_view(folder, place, is_root=node["is_root"], syncs=False)
            covers[place] = view
        except OSError:  # for example, only root can have an overlay above a mount
            if place in node["own"]:  # the node can still make new files there, and read the machine's
                covers[place] = f"{folder}/{LAYERS}/{name_of(place)}/{UPPER}"
                shown.update(f"{place}/{name}" for name in os.listdir(place)[:ENTRIES_MAX])
            else:
                shown.add(place)

    # An overlay shows no mounts and connects no sockets.  So these are put back, each after the place that hides it.
    originals: dict[str, int] = {}
    for path in sorted({*covers, *shown}):
        above = max((known for known in originals if is_below(path, known)), key=len, default=None)
        if path in covers or above in covers:
            with suppress(FileNotFoundError, PermissionError):
                originals[path] = os.open(covers.get(path, path), os.O_PATH)
    for path, original in originals.items():
        try:
            _show(original, path)
        except OSError:
            if path in covers:  # anything else may have vanished meanwhile
                raise
        os.close(original)

    attributes = struct.pack("<4Q", READ_ONLY, 0, 0, 0)
    call, start, flags, size = map(ctypes.c_long, (MOUNT_SETATTR, AT_FDCWD, 0, len(attributes)))
    for path in _mount_points():
        if path in covers or any(is_below(path, kept) for kept in (run, *OF_THE_KERNEL)):
            continue
        has_failed = _libc.syscall(call, start, os.fsencode(path), flags, attributes, size)
        if has_failed and path == "/":  # the path of another mount may be hidden
            _note_unconfined(node, f"read-only mounts: {os.strerror(ctypes.get_errno())}")


def _note_unconfined(node: dict[str, Any], reason: str) -> None:
    with open(f"{node['folder']}/{UNCONFINED}", "w") as file:
        file.write(reason)


def main(node: dict[str, Any], program: str, arguments: list[str]) -> None:
    directory = os.getcwd()
    try:
        if _libc.unshare(NEWNS):
            become(os.geteuid(), os.getegid(), NEWNS)
        mount("none", "/", flags=MS_REC | MS_SLAVE)  # no mount below reaches the machine
        enter(node)
    except OSError as error:  # most programs follow these variables
        _note_unconfined(node, str(error))
        for variable in ("HOME", "TMPDIR"):
            os.environ[variable] = f"{node['folder']}/{LAYERS}/{variable}"
            os.makedirs(os.environ[variable], exist_ok=True)
    os.chdir(directory)  # it may lie in a view now
    for number in (signal.SIGPIPE, signal.SIGXFSZ):  # Python ignores these
        signal.signal(number, signal.SIG_DFL)
    os.execv(program, arguments)


if __name__ == "__main__":
    try:
        main(json.loads(sys.argv[1]), sys.argv[2], sys.argv[3:])
    except OSError as error:
        sys.exit(f"cannot be started: {error}")
