"""Gives a run its own processes, network, host name and directory, where the machine allows it.

The purpose is repeatability, and no protection: in its namespaces, each run meets the same process ids, free ports and
paths.  Also, the kernel ends all processes of the run and frees its files when the first process ends.

Root needs no user namespace, and gets none, since it would lose its right to read the files of other users.  Any other
user becomes root in a user namespace, and keeps the same rights to files.

The run's directory lies in a new file system in memory, in place of /dev/shm.  That path exists on every machine, and
rarely has a user's files, as /tmp does.  If it has, the directories that the run needs are put back.
"""

from __future__ import annotations

import ctypes
import fcntl
import functools
import os
import resource
import signal
import socket
import struct
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path
from typing import NoReturn

COVERED = Path("/dev/shm")
DIRECTORY = COVERED / "knhk-run"
DIRECTORY_BYTES_MAX = 2 << 30
DESCRIPTORS_MAX = 16384
HOST_NAME = "knhk"

CLONE_NEWNS, CLONE_NEWUTS, CLONE_NEWIPC = 0x20000, 0x4000000, 0x8000000
CLONE_NEWUSER, CLONE_NEWPID, CLONE_NEWNET = 0x10000000, 0x20000000, 0x40000000
MS_RDONLY, MS_NOSUID, MS_NODEV, MS_NOEXEC, MS_BIND, MS_REC, MS_SLAVE = 1, 2, 4, 8, 0x1000, 0x4000, 0x80000
MNT_DETACH = 2
MOUNT_SETATTR, AT_FDCWD, AT_RECURSIVE = 442, -100, 0x8000
PR_SET_PDEATHSIG, PR_SET_CHILD_SUBREAPER = 1, 36
SIOCSIFFLAGS, IFF_UP = 0x8914, 1

_libc = ctypes.CDLL(None, use_errno=True)


@functools.cache
def why_not_isolated() -> str | None:
    return _problem_in_namespaces(furnish_namespaces)


@functools.cache
def why_no_overlay() -> str | None:
    return _problem_in_namespaces(_try_an_overlay)


def _try_an_overlay() -> None:
    """To replace a directory of the lower layer takes an extended attribute."""
    furnish_namespaces()
    top, lower, upper, work = (DIRECTORY / name for name in ("top", "lower", "upper", "work"))
    for directory in (top, lower / "replaced", upper, work):
        directory.mkdir(parents=True)
    mount_overlay(top, lower=lower, upper=upper, work=work)
    (top / "replaced").rmdir()
    (top / "replaced").mkdir()


def _problem_in_namespaces(first_steps: Callable[[], object]) -> str | None:
    """Try them in a fork, because a process cannot leave namespaces that it has entered halfway."""
    reader, writer = os.pipe()

    def attempt(step: Callable[[], object]) -> NoReturn:
        try:
            step()
        except OSError as error:
            os.write(writer, str(error.strerror).encode())
        finally:
            os._exit(0)

    def enter_and_fork() -> None:
        enter_namespaces()
        first = os.fork()
        if first == 0:
            attempt(first_steps)
        os.waitpid(first, 0)

    child = os.fork()
    if child == 0:
        attempt(enter_and_fork)
    os.close(writer)
    with os.fdopen(reader, "rb") as pipe:
        problem = pipe.read().decode()
    os.waitpid(child, 0)
    return problem or None


def enter_namespaces() -> None:
    """The next child of this process is process 1, and must call `furnish_namespaces`.  Raises OSError."""
    namespaces = CLONE_NEWNS | CLONE_NEWUTS | CLONE_NEWIPC | CLONE_NEWPID | CLONE_NEWNET
    if _libc.unshare(namespaces) == 0:
        return
    _enter_as(0, 0, namespaces)


def _enter_as(user: int, group: int, namespaces: int) -> None:
    real_user, real_group = os.geteuid(), os.getegid()
    _check("unshare", _libc.unshare(namespaces | CLONE_NEWUSER))
    Path("/proc/self/setgroups").write_text("deny")
    Path("/proc/self/uid_map").write_text(f"{user} {real_user} 1")
    Path("/proc/self/gid_map").write_text(f"{group} {real_group} 1")


def furnish_namespaces(needed: Iterable[Path] = ()) -> None:
    """Mount /proc, make DIRECTORY, name the host, and switch on the loopback device.  Raises OSError.

    The paths in `needed` stay visible.
    """
    # The next mounts must not show outside.  But an unmount outside must reach us, or we would keep its device busy.
    _mount("none", Path("/"), MS_REC | MS_SLAVE)
    _mount("proc", Path("/proc"), MS_NOSUID | MS_NODEV | MS_NOEXEC)
    _cover_directory(needed)
    socket.sethostname(HOST_NAME)
    with socket.socket(type=socket.SOCK_DGRAM) as control:
        fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))


def _cover_directory(needed: Iterable[Path]) -> None:
    names = {path.relative_to(COVERED).parts[0] for path in needed if COVERED in path.parents and path.exists()}
    covered = os.open(COVERED, os.O_PATH)
    mount_memory(COVERED)
    DIRECTORY.mkdir()
    # A device of its own, because MariaDB takes a file on that of /dev/shm for persistent memory, and never syncs it.
    mount_memory(DIRECTORY)
    for name in sorted(names):
        original = Path(f"/proc/self/fd/{covered}", name)
        if original.is_dir():
            (COVERED / name).mkdir()
        else:
            (COVERED / name).touch()
        bind(original, COVERED / name)
    os.close(covered)


def cover(target: Path, source: Path) -> None:
    """Show the file or directory `source` in place of `target`, to this run alone.  Raises OSError."""
    assert os.getpid() == 1  # or the mounts may be those of the machine
    bind(source, target)


def bind(source: Path, target: Path) -> None:
    """This and the following functions need a mount namespace of the run.  They raise OSError."""
    _mount(str(source), target, MS_BIND | MS_REC)


def mount_memory(target: Path, *options: str) -> None:
    _mount("tmpfs", target, MS_NOSUID | MS_NODEV, ",".join([f"size={DIRECTORY_BYTES_MAX}", *options]))


def mount_read_only_proc(target: Path) -> None:
    """It shows the PID namespace of the caller."""
    _mount("proc", target, MS_RDONLY | MS_NOSUID | MS_NODEV | MS_NOEXEC)


def mount_overlay(target: Path, *, lower: Path, upper: Path, work: Path) -> None:
    """`lower` goes by a descriptor, because it may have any name."""
    descriptor = os.open(lower, os.O_PATH)
    try:
        options = f"lowerdir=/proc/self/fd/{descriptor},upperdir={upper},workdir={work}"
        with suppress(OSError):  # files in memory have such attributes since Linux 6.6.  Only root can do without them
            os.setxattr(work, "user.trial", b"")
            options += ",userxattr"
        _mount("overlay", target, MS_NOSUID | MS_NODEV, options)
    finally:
        os.close(descriptor)


def make_read_only(target: Path, *, with_mounts_below: bool) -> None:
    """See mount_setattr(2)."""
    attributes = struct.pack("<4Q", MS_RDONLY, 0, 0, 0)
    numbers = map(ctypes.c_long, (MOUNT_SETATTR, AT_FDCWD, AT_RECURSIVE if with_mounts_below else 0, len(attributes)))
    call, directory, flags, size = numbers
    _check(f"mount {target} read-only", _libc.syscall(call, directory, bytes(target), flags, attributes, size))


def unmount(target: Path) -> None:
    """It also unmounts all below."""
    _check(f"umount {target}", _libc.umount2(bytes(target), MNT_DETACH))


def allow_descriptors() -> None:
    """We hold two descriptors for each socket.  Programs inherit the limit, so it is the same in each run."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(DESCRIPTORS_MAX, most), most))


def become(user: int, group: int) -> None:
    """Take these ids in a new user namespace.  The rights to files stay those of the present ids.  Raises OSError."""
    _enter_as(user, group, 0)


def end_with_parent() -> None:
    _libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)


def adopt_orphans() -> None:
    """From now on, a descendant whose parent has ended becomes a child of this process."""
    _libc.prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


def kill_descendants() -> None:
    """This does without namespaces what the end of process 1 does.  It needs an earlier call of `adopt_orphans`."""
    listing = Path(f"/proc/self/task/{os.getpid()}/children")
    with suppress(FileNotFoundError):  # a few kernels lack this file
        while children := [int(word) for word in listing.read_text().split()]:
            for child in children:
                os.kill(child, signal.SIGKILL)
            for child in children:
                os.waitpid(child, 0)


def _mount(source: str, target: Path, flags: int, options: str = "") -> None:
    """`source` is also the type of the file system, which only a new one needs."""
    name = os.fsencode(source)
    result = _libc.mount(name, bytes(target), name, ctypes.c_ulong(flags), options.encode())
    _check(f"mount {target}", result)


def _check(call: str, result: int) -> None:
    if result != 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{call}: {os.strerror(number)}")
