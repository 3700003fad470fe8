"""Finds the files of a container from outside.

All mounts of a container lie in the run's own mount namespace, and its programs enter their root by `chroot`.  So each
of their files has a path that we can open.  Only links differ: an absolute one begins at the container's root, and
".." never leaves it.  The kernel follows them in that way for us, by RESOLVE_IN_ROOT of openat2(2).
"""

from __future__ import annotations

import ctypes
import errno
import os
import struct
from contextlib import suppress
from pathlib import Path

from harness.backends.simulator.lockstep.kernel.abi import Call, failure

RESOLVE_NO_MAGICLINKS, RESOLVE_IN_ROOT = 0x2, 0x10
OPEN_HOW = struct.Struct("<QQQ")  # the flags, the mode, and how to resolve
LINKS_MAX = 40
NESTED_MAX = 64
TEXT_BYTES_MAX = 1 << 24

_HOW_BY_FOLLOWS = {
    follows: OPEN_HOW.pack(os.O_PATH | os.O_CLOEXEC | flag, 0, RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS)
    for follows, flag in ((True, 0), (False, os.O_NOFOLLOW))
}
# An interpreter looks up thousands of files at its start.  With these types, a call needs no buffers.
_openat2 = ctypes.CDLL(None, use_errno=True).syscall
_openat2.argtypes = [ctypes.c_long, ctypes.c_long, ctypes.c_char_p, ctypes.c_char_p, ctypes.c_long]


class Root:
    """A path is *inner* as the container names it, and *outer* as we do.  Methods raise OSError.

    The links of /proc, such as /proc/self/fd/1, are never followed, because they would mean our own process.
    """

    def __init__(self, path: Path) -> None:
        self.path = str(path)
        self._descriptor = os.open(path, os.O_PATH | os.O_DIRECTORY)
        self._sources: list[tuple[str, str]] = []
        self._nested: dict[str, Root] = {}

    def close(self) -> None:
        while self._nested:
            self._nested.popitem()[1].close()
        os.close(self._descriptor)

    def nested(self, outer: str) -> Root:
        """Return the root of a process that has called `chroot` itself.  It is closed with this one."""
        if outer not in self._nested:
            if len(self._nested) >= NESTED_MAX:
                raise failure(errno.ENOMEM)
            self._nested[outer] = Root(Path(outer))
            self._nested[outer]._sources = self._sources
        return self._nested[outer]

    def note_mount(self, point: Path, source: Path) -> None:
        """Call this in the order of mounting."""
        self._sources.insert(0, (f"{point}/", str(source)))

    def source_of(self, outer: str) -> str:
        """Return the path of a file in its volume or bind.  `outer` has no links."""
        whole = f"{outer}/"
        for point, source in self._sources:
            if whole.startswith(point):
                return source + outer[len(point) - 1 :]
        return outer

    def inner_of(self, outer: str) -> str | None:
        """Return None for a path outside, such as "pipe:[1234]"."""
        return outer[len(self.path) :] if f"{outer}/".startswith(f"{self.path}/") else None

    def open(self, inner: str, *, follows: bool) -> int:
        """Return a descriptor of the kind O_PATH."""
        name, how = os.fsencode(inner), _HOW_BY_FOLLOWS[follows]
        while True:
            descriptor: int = _openat2(Call.OPENAT2, self._descriptor, name, how, OPEN_HOW.size)
            if descriptor >= 0:
                return descriptor
            if ctypes.get_errno() != errno.EAGAIN:  # else some process of this machine has renamed or mounted meanwhile
                raise failure(ctypes.get_errno())

    def outer_of(self, inner: str, *, follows: bool = True) -> str:
        """Return the path without links.  Its last name may be missing.  Unless it `follows`, that may be a link."""
        for _ in range(LINKS_MAX):
            with suppress(FileNotFoundError):
                return self._existing(inner, follows=follows)
            parent, _, name = inner.rstrip("/").rpartition("/")
            outer = f"{self._existing(parent or '/', follows=True)}/{name}"
            if not follows or not os.path.islink(outer):  # noqa: PTH114
                return outer
            inner = os.path.join(parent or "/", os.readlink(outer))  # noqa: PTH115, PTH118
        raise failure(errno.ELOOP)

    def _existing(self, inner: str, *, follows: bool) -> str:
        descriptor = self.open(inner, follows=follows)
        try:
            return path_behind(descriptor)
        finally:
            os.close(descriptor)

    def make(self, inner: str, *, is_file: bool = False) -> Path:
        """Make a directory or an empty file with its parents, unless the name exists.  Return the outer path."""
        try:
            outer = Path(self.outer_of(inner))
        except FileNotFoundError:
            self.make(inner.rstrip("/").rpartition("/")[0] or "/")
            outer = Path(self.outer_of(inner))
        if outer.exists():
            return outer
        if is_file:
            outer.touch()
        else:
            outer.mkdir()
        return outer

    def read_text(self, inner: str) -> str:
        """Return "" unless it is a regular file."""
        with suppress(OSError):
            outer = Path(self.outer_of(inner))
            if outer.is_file():
                with outer.open(errors="replace") as file:
                    return file.read(TEXT_BYTES_MAX)
        return ""

    def find_program(self, name: str, search_path: str, directory: str) -> str | None:
        """Return the inner path of an executable file, as a shell in `directory` would find it."""
        candidates = [name] if "/" in name else [f"{folder or '.'}/{name}" for folder in search_path.split(":")]
        for candidate in candidates:
            with suppress(OSError):
                outer = Path(self.outer_of(os.path.join(directory, candidate)))  # noqa: PTH118
                if outer.is_file() and os.access(outer, os.X_OK):
                    return candidate
        return None


def path_behind(descriptor: int) -> str:
    return os.readlink(f"/proc/self/fd/{descriptor}")  # noqa: PTH115 (a Path would cost as much as the call)
