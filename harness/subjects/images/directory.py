"""The user's cache directory, and the lock that keeps `clean` away from it while it is in use.

Each process that asks for the directory holds a shared lock until it ends.  To empty the directory takes the exclusive
lock.  The lock's file is never removed, because two processes could then lock two different files.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.support.errors import HostError

LOCK = "lock"

_held: dict[Path, int] = {}
"""The descriptor of each shared lock that this process holds."""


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
