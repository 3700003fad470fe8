"""The user's cache directory, and the lock that keeps `clean` away from it while it is in use.

Each process that asks for the directory holds a shared lock until it ends.  To empty the directory takes the exclusive
lock.  The lock's file is never removed, because two processes could then lock two different files.
"""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from enum import Enum, auto
from pathlib import Path

from harness.support import confined
from harness.support.errors import HostError

LOCK = "in-use.lock"

_held: dict[Path, int] = {}
"""The descriptor of each shared lock that this process holds."""


class Emptying(Enum):
    DONE = auto()
    WAS_EMPTY = auto()
    IN_USE = auto()


def cache_path() -> Path:
    """Return where the cache lies, without making or locking it."""
    named = Path(os.environ.get("XDG_CACHE_HOME", ""))
    if named.is_absolute():  # the XDG specification says to ignore a relative path
        return named / "knhk"
    try:
        return Path.home() / ".cache" / "knhk"
    except RuntimeError:
        raise HostError("this user has no home for the cache; name a folder in XDG_CACHE_HOME") from None


def cache_directory() -> Path:
    """Return the cache, which now exists.  `clean` leaves it alone until this process ends.  Raises HostError."""
    import fcntl

    path = cache_path()
    if path not in _held:
        with cache_errors():
            path.mkdir(mode=0o700, parents=True, exist_ok=True)
            descriptor = _open_lock(path / LOCK)
            fcntl.flock(descriptor, fcntl.LOCK_SH)
        _held[path] = descriptor
    return path


def empty_cache() -> Emptying:
    """Remove all that the cache has, unless a process uses it.  Raises HostError and OSError."""
    path = cache_path()
    if not path.is_dir() or not _contents(path):
        return Emptying.WAS_EMPTY
    import fcntl

    descriptor = _open_lock(path / LOCK)
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return Emptying.IN_USE
        # If the removal is interrupted, no run may take half an image for a whole one.  So all is first moved away.
        contents = _contents(path)
        removed = Path(tempfile.mkdtemp(prefix="removed-", dir=path))
        for child in contents:
            child.rename(removed / child.name)
        _open_folders(removed)
        confined.remove(removed)
        return Emptying.DONE
    finally:
        os.close(descriptor)


def _contents(path: Path) -> list[Path]:
    return [child for child in path.iterdir() if child.name != LOCK]


def _open_folders(top: Path) -> None:
    """The kept files of a subject may have folders that their owner can neither read nor change."""
    for parent, names, _ in os.walk(top):
        for folder in (Path(parent, name) for name in names):
            if not folder.is_symlink() and not os.access(folder, os.R_OK | os.W_OK | os.X_OK):
                with suppress(OSError):  # the removal reports it
                    folder.chmod(0o700)


@contextmanager
def exclusive(file: Path) -> Iterator[None]:
    """Wait until no other process or thread holds the lock `file`, and hold it."""
    import fcntl

    descriptor = _open_lock(file)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        fcntl.flock(descriptor, fcntl.LOCK_UN)  # a forked process may still have the descriptor
        os.close(descriptor)


@contextmanager
def cache_errors() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        problem = f"the cache {cache_path()} cannot be used: {error.strerror or error}"
        raise HostError(f"{problem}; `knhk clean` empties it, and XDG_CACHE_HOME moves it") from None


def _open_lock(file: Path) -> int:
    return os.open(file, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600)
