"""Replaces Python's file calls, so that the node's disk knows each write and each sync."""

from __future__ import annotations

import builtins
import bz2
import errno
import fcntl
import glob
import io
import mmap
import os
import posix
import shutil
import stat
import sys
import tarfile
import tempfile
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from functools import partial
from pathlib import Path
from typing import Any

from harness.backends.simulator.aio import fence, running
from harness.backends.simulator.aio.disk import file_fence
from harness.backends.simulator.aio.disk.descriptor import Descriptor, open_descriptor, persisted
from harness.backends.simulator.aio.disk.file_fence import is_below, is_own, locate, report_step, require_life
from harness.backends.simulator.aio.disk.handles import descriptors
from harness.backends.simulator.aio.node import AsyncioNode, running_node
from harness.backends.simulator.aio.patching import patch

F_FULLFSYNC, F_BARRIERFSYNC = 51, 85
"""The commands of `fcntl` that sync a file on macOS.  Python has no name for the second."""


class RawFile(io.FileIO):
    _descriptor: Descriptor | None = None

    def __init__(self, file: Any, mode: str = "r", closefd: bool = True, opener: Any = None) -> None:
        super().__init__(file, mode, closefd, opener or partial(os.open, mode=0o666))
        if descriptor := descriptors.get(self.fileno()):
            descriptor.disk.handles.objects.add(self)
            if descriptor.on_disk and self.writable():
                self._descriptor = descriptor

    def write(self, data: Any, /) -> int:
        if self._descriptor is None:
            return super().write(data)
        return self._descriptor.write(self.fileno(), data)

    def truncate(self, size: int | None = None, /) -> int:
        if self._descriptor is None:
            return super().truncate(size)
        if size is None:
            size = self.tell()
        self._descriptor.truncate(self.fileno(), size)
        return size

    def close(self) -> None:
        if not self.closed and self.closefd:
            descriptors.pop(self.fileno(), None)
        super().close()


class Map(mmap.mmap):
    def __init__(self, fileno: int, *args: Any, **options: Any) -> None:
        if descriptor := descriptors.get(fileno):
            descriptor.disk.handles.objects.add(self)
            if descriptor.on_disk and not memoryview(self).readonly and options.get("access") != mmap.ACCESS_COPY:
                disk, name = descriptor.disk, Path(descriptor.path).name
                disk.native = f"mmap writes {name} ({fence.place()})"
                disk.native_files.note_map(name, disk.unsynced(descriptor.path, posix.fstat(fileno)))


class Listing(Iterator[Any], AbstractContextManager[Any]):
    """The result of `os.scandir`, in the order of `_order_in`."""

    def __init__(self, node: AsyncioNode, path: Any = None) -> None:
        place_of = _order_in(node, path)
        self._entries = iter(sorted(posix.scandir(path), key=lambda entry: place_of(entry.name)))

    def __next__(self) -> Any:
        return next(self._entries)

    def close(self, *_: object) -> None:
        self._entries = iter(())

    __exit__ = close


def _list_names(node: AsyncioNode, path: Any = None) -> list[Any]:
    return sorted(posix.listdir(path), key=_order_in(node, path))


def _order_in(node: AsyncioNode, path: Any) -> Callable[[Any], Any]:
    """Return the key that sorts a directory's names.  The seed draws it for the node's own directories.

    Any other directory is listed by name, because a module may list it in an import that several seeds share.
    """
    order = node.host.disk.listing_order
    if isinstance(path, int):
        is_drawn = path in descriptors
    else:
        is_drawn = is_own(node, locate(node, "." if path is None else path))
    return order.place_of if is_drawn else _same_name


def _same_name(name: Any) -> Any:
    return name


def _open(
    real: Callable[..., Any],
    node: AsyncioNode,
    file: Any,
    mode: str = "r",
    buffering: int = -1,
    encoding: str | None = None,
    errors: str | None = None,
    newline: str | None = None,
    closefd: bool = True,
    opener: Any = None,
) -> Any:
    if isinstance(file, int):
        may_be_own = file in descriptors
    else:
        may_be_own = bool(opener) or is_own(node, locate(node, file))  # an opener may open any path
    if not may_be_own:
        return real(file, mode, buffering, encoding, errors, newline, closefd, opener)
    real(os.devnull, mode.replace("x", "w"), buffering, encoding, errors, newline).close()  # checks the arguments
    if not isinstance(file, int):
        file = os.fspath(file)
    raw = RawFile(file, mode.replace("t", ""), closefd, opener)
    if not buffering:
        return raw
    size = buffering if buffering > 1 else io.DEFAULT_BUFFER_SIZE
    buffer = _buffer_class(mode)(raw, size)
    if "b" in mode:
        return buffer
    text: Any = io.TextIOWrapper(buffer, encoding, errors, newline, line_buffering=buffering == 1)
    text.mode = mode
    return text


def _buffer_class(mode: str) -> type:
    if "+" in mode:
        return io.BufferedRandom
    if "r" in mode:
        return io.BufferedReader
    return io.BufferedWriter


def _patch_by_number(
    name: str, *, on_disk: Callable[..., Any] | None = None, otherwise: Callable[..., Any] | None = None
) -> None:
    """Replace a function of `os` that takes a descriptor, if this system has it.  `otherwise` defaults to the real one.

    A dead life's numbers may belong to another node by now, so its calls must not reach the kernel.
    """
    if not hasattr(os, name):
        return
    other_call = otherwise or getattr(os, name)

    def call(fd: Any, *args: Any, **options: Any) -> Any:
        if running.node or file_fence.collecting:
            require_life(running_node())
        number = fd.fileno() if hasattr(fd, "fileno") else fd
        descriptor = descriptors.get(number)
        if on_disk and descriptor and descriptor.on_disk:
            return on_disk(descriptor, number, *args)
        return other_call(number, *args, **options)

    setattr(os, name, staticmethod(call))


def _close(number: int) -> None:
    descriptors.pop(number, None)
    posix.close(number)


def _duplicate(real: Callable[..., int], number: int, *args: Any, **options: Any) -> int:
    descriptor = descriptors.get(number)
    new = real(number, *args, **options)
    descriptors.pop(new, None)  # `dup2` has closed what had this number
    if descriptor:
        descriptors[new] = descriptor
    return new


def _sync_other(number: int) -> None:
    is_directory = stat.S_ISDIR(posix.fstat(number).st_mode)  # a closed descriptor is still an error
    descriptor = descriptors.get(number)
    if is_directory and descriptor and is_below(descriptor.path, descriptor.disk.root):
        descriptor.sync(number, data_only=False)


def _patch_syncs_of_macos() -> None:
    """The simulated disk has no cache of its own, so each of these commands is an `fsync`."""
    real = fcntl.fcntl
    sync = os.fsync  # a program may replace `os.fsync` by a function that calls `fcntl`

    def control(file: Any, command: int, argument: Any = 0, /) -> Any:
        if command not in (F_FULLFSYNC, F_BARRIERFSYNC):
            return real(file, command, argument)
        sync(file)
        return 0

    vars(fcntl)["fcntl"] = control


def _sync_all(node: AsyncioNode) -> None:
    disk = require_life(node).host.disk
    report_step(node, "sync", str(disk.path), before=True)
    node.block(disk.sync_all())
    report_step(node, "sync", str(disk.path))


def _truncate(node: AsyncioNode, path: Any, length: int) -> None:
    with RawFile(path, "r+", closefd=not isinstance(path, int)) as file:
        file.truncate(length)


def _rename(node: AsyncioNode, src: Any, dst: Any, **options: Any) -> None:
    source = locate(node, src, options.get("src_dir_fd"), follow=False)
    target = locate(node, dst, options.get("dst_dir_fd"), follow=False)
    source_on_disk = is_below(source, node.host.disk.root)
    target_on_disk = is_below(target, node.host.disk.root)
    # The node's disk and the shared directory are two file systems.
    if source_on_disk != target_on_disk and is_own(node, source) and is_own(node, target):
        raise OSError(errno.EXDEV, os.strerror(errno.EXDEV), src)
    posix.rename(src, dst, **options)
    if source_on_disk and target_on_disk:
        persisted(node, "renames a file")
        report_step(node, "rename", target)


def _set_times(node: AsyncioNode, path: Any, times: Any = None, *, ns: Any = None, **options: Any) -> None:
    disk = require_life(node).host.disk
    before = posix.stat(path, **options)
    if times:
        posix.utime(path, times, **options)
    else:
        posix.utime(path, times, ns=ns or (node.wall(), node.wall()), **options)
    # The new time must not look like a write of native code.
    known = disk.records.get(before.st_ino)
    if known and stat.S_ISREG(before.st_mode) and known.modified == before.st_mtime_ns:
        known.modified = posix.stat(path, **options).st_mtime_ns


def _change_directory(node: AsyncioNode, path: Any) -> None:
    file_fence.enter_directory(require_life(node))
    posix.chdir(path)
    node.host.disk.cwd = posix.getcwd()


def _working_directory(node: AsyncioNode) -> str:
    return node.host.disk.cwd


def _temporary_directory(node: AsyncioNode) -> str:
    path = node.host.disk.root / "tmp"
    path.mkdir(exist_ok=True)
    return str(path)


def _temporary_names(node: AsyncioNode) -> Iterator[str]:
    while True:
        yield node.entropy.randbytes(4).hex()


def install() -> None:
    file_fence.install()
    for owner, name in ((builtins, "open"), (io, "open"), (bz2, "_builtin_open"), (tarfile, "bltn_open")):
        patch(owner, name, partial(_open, getattr(owner, name)))
    vars(io)["FileIO"] = RawFile
    vars(mmap)["mmap"] = Map

    for name in ("write", "pwrite"):
        _patch_by_number(name, on_disk=Descriptor.write)
    for name in ("writev", "pwritev"):
        _patch_by_number(name, on_disk=Descriptor.write_many)
    _patch_by_number("fsync", on_disk=Descriptor.fsync, otherwise=_sync_other)
    _patch_by_number("fdatasync", on_disk=Descriptor.fdatasync, otherwise=_sync_other)
    if sys.platform == "darwin":
        _patch_syncs_of_macos()
    for name in ("dup", "dup2"):
        _patch_by_number(name, otherwise=partial(_duplicate, getattr(os, name)))
    _patch_by_number("ftruncate", on_disk=Descriptor.truncate)
    _patch_by_number("posix_fallocate", on_disk=Descriptor.allocate)
    _patch_by_number("close", otherwise=_close)

    patch(os, "rename", _rename)
    patch(os, "replace", _rename)
    patch(os, "chdir", _change_directory)
    patch(os, "fchdir", _change_directory)
    patch(os, "open", open_descriptor)
    patch(os, "truncate", _truncate)
    patch(os, "utime", _set_times)
    patch(os, "sync", _sync_all)
    patch(os, "getcwd", _working_directory)
    patch(os, "getcwdb", lambda node: os.fsencode(node.host.disk.cwd))
    patch(os, "listdir", _list_names)
    patch(os, "scandir", Listing)
    if sys.version_info[:2] == (3, 13):  # its `Path.glob` has kept the real function since the import
        vars(glob)["_StringGlobber"].scandir = staticmethod(os.scandir)
    patch(tempfile, "_gettempdir", _temporary_directory)
    patch(tempfile, "_get_candidate_names", _temporary_names)
    # The kernel's ways to copy a file would pass by `Descriptor.write`.
    vars(shutil).update(_USE_CP_SENDFILE=False, _USE_CP_COPY_FILE_RANGE=False, _HAS_FCOPYFILE=False)
