"""Reads, changes and removes files below a directory of a run, and follows no link out of it.

A subject may leave symbolic links, hard links and bind mounts in its directories, and the harness may run as root.  So
each step opens one name relative to a descriptor, and checks that it is no symbolic link and lies on the same mount.
All functions raise OSError.
"""

from __future__ import annotations

import errno
import os
import stat
import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path, PurePath

_LOOK = getattr(os, "O_PATH", os.O_RDONLY)


def _mount(descriptor: int) -> object:
    """A bind mount has the device of its source, so only the mount's id tells it apart (proc_pid_fdinfo(5))."""
    with suppress(FileNotFoundError):
        lines = Path(f"/proc/self/fdinfo/{descriptor}").read_bytes().splitlines()
        return [line for line in lines if line.startswith(b"mnt_id")]
    return os.fstat(descriptor).st_dev


@contextmanager
def _closing(descriptor: int) -> Iterator[int]:
    try:
        yield descriptor
    finally:
        os.close(descriptor)


@contextmanager
def opened(parent: int, name: str, flags: int = os.O_RDONLY) -> Iterator[int]:
    """Yield a descriptor of `name` in the directory `parent`.  A named pipe does not block."""
    with _closing(os.open(name, flags | os.O_NOFOLLOW | os.O_NONBLOCK, 0o666, dir_fd=parent)) as descriptor:
        if _mount(descriptor) != _mount(parent):
            raise OSError(errno.EXDEV, "is a mount point", name)
        yield descriptor


@contextmanager
def directory(root: Path, below: PurePath = PurePath(), *, make: bool = False) -> Iterator[int]:  # noqa: B008
    """Yield a descriptor of `root / below`.  `root` may be a mount point.  New directories get their parent's owner."""
    with ExitStack() as stack:
        found = stack.enter_context(_closing(os.open(root, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)))
        for name in below.parts:
            if name in ("..", "/"):
                raise OSError(errno.EXDEV, f"leads out of {root}", str(below))
            if make:
                with suppress(FileExistsError):
                    os.mkdir(name, dir_fd=found)
                    _inherit_owner(found, name)
            found = stack.enter_context(opened(found, name, os.O_RDONLY | os.O_DIRECTORY))
        yield found


def _inherit_owner(parent: int, name: str) -> None:
    if os.geteuid() == 0:
        owner = os.fstat(parent)
        os.chown(name, owner.st_uid, owner.st_gid, dir_fd=parent, follow_symlinks=False)


def entries(root: Path, below: PurePath = PurePath()) -> dict[PurePath, os.stat_result]:  # noqa: B008
    """Return all below `root / below`, sorted, without mounts and without files that have another name elsewhere."""
    with directory(root, below) as top:
        found = dict(_walk(top, PurePath()))
    names = Counter(status.st_ino for status in found.values())
    return {
        path: status
        for path, status in found.items()
        if stat.S_ISDIR(status.st_mode) or status.st_nlink <= names[status.st_ino]
    }


def files(root: Path, below: PurePath = PurePath()) -> list[PurePath]:  # noqa: B008
    """Return the regular files among `entries`."""
    return [path for path, status in entries(root, below).items() if stat.S_ISREG(status.st_mode)]


def _walk(parent: int, path: PurePath) -> Iterator[tuple[PurePath, os.stat_result]]:
    for name in sorted(os.listdir(parent)):
        try:
            status = os.stat(name, dir_fd=parent, follow_symlinks=False)
            if stat.S_ISDIR(status.st_mode):
                with opened(parent, name, os.O_RDONLY | os.O_DIRECTORY) as child:
                    yield path / name, status
                    yield from _walk(child, path / name)
            elif stat.S_ISREG(status.st_mode):
                with opened(parent, name, _LOOK):
                    yield path / name, status
            else:
                yield path / name, status
        except OSError as error:
            if error.errno not in (errno.EXDEV, errno.ENOENT):
                raise


def create(root: Path, path: PurePath, content: bytes) -> None:
    """Write and sync the file `root / path`, unless that name exists.  The file gets the owner of its directory."""
    with directory(root, path.parent, make=True) as parent:
        if path.name in os.listdir(parent):  # noqa: PTH208
            return
        partial = f".{path.name}.part"
        with suppress(FileNotFoundError):
            os.unlink(partial, dir_fd=parent)
        with opened(parent, partial, os.O_WRONLY | os.O_CREAT | os.O_EXCL) as file:
            while content:
                content = content[os.write(file, content) :]
            _inherit_owner(parent, partial)
            os.fsync(file)
        os.rename(partial, path.name, src_dir_fd=parent, dst_dir_fd=parent)


def remove(path: Path) -> None:
    """Remove `path` with all below it, if it exists.  A mount stays.  An error is raised when all else is gone."""
    with suppress(FileNotFoundError), _closing(os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)) as parent:
        for error in list(_remove(parent, path)):
            raise error


def _remove(parent: int, path: Path) -> Iterator[OSError]:
    try:
        mode = os.stat(path.name, dir_fd=parent, follow_symlinks=False).st_mode
        if stat.S_ISDIR(mode):
            if mode & stat.S_IRWXU != stat.S_IRWXU and sys.platform == "linux":  # as an overlay's work directory
                with suppress(OSError), opened(parent, path.name, os.O_PATH | os.O_DIRECTORY) as locked:
                    os.chmod(f"/proc/self/fd/{locked}", stat.S_IRWXU)  # noqa: PTH101
            with opened(parent, path.name, os.O_RDONLY | os.O_DIRECTORY) as child:
                for name in os.listdir(child):  # noqa: PTH208
                    yield from _remove(child, path / name)
            os.rmdir(path.name, dir_fd=parent)
        else:
            os.unlink(path.name, dir_fd=parent)
    except FileNotFoundError:
        pass
    except OSError as error:
        yield OSError(error.errno, error.strerror, str(path))
