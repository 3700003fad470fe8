"""The files of one container: its image, a layer for its writes, and its mounts.

They are mounted for each life.  The layer lies in the run's memory, and outlasts a kill.  The image and a read-only
bind are the only files outside of the run's directory, and nothing can write them.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path, PurePosixPath
from typing import NamedTuple

from harness.backends.containers.compose import binds
from harness.backends.simulator.lockstep.kernel import isolation
from harness.backends.simulator.lockstep.kernel.root import Root
from harness.support import confined

DEVICES = ("null", "zero", "full", "random", "urandom", "tty")
LINKS = {"fd": "/proc/self/fd", "stdin": "/proc/self/fd/0", "stdout": "/proc/self/fd/1", "stderr": "/proc/self/fd/2"}
MODE_OF_TMP = 0o1777
OF_THE_ENGINE = ("/etc/hosts", "/etc/hostname", "/etc/resolv.conf")
"""Docker replaces these, even if the image has a link there."""


class Mount(NamedTuple):
    """Without a `source`, it is a new file system in memory.  A missing source is made."""

    target: str
    source: Path | None = None
    read_only: bool = False
    gets_files_of_image: bool = False
    """As a new volume does, if the source is empty."""
    original: Path | None = None
    """The user's file or directory of which the source is a copy."""
    subpath: str = ""
    mode: int = MODE_OF_TMP
    size: int = 0
    """The mode and the bytes of a file system in memory.  With 0, only the simulator limits its size."""


class Files:
    """`home` is a directory of the run.  Methods raise OSError."""

    def __init__(self, home: Path, image: Path) -> None:
        self.layer = home / "layer"
        self._work, self._top, self._image = home / "work", home / "root", image

    def mount(self, mounts: Iterable[Mount], *, directory: str, read_only: bool = False) -> Root:
        """`directory` is the working directory, which is made if it is missing."""
        for folder in (self.layer, self._work, self._top):
            folder.mkdir(exist_ok=True)
        isolation.mount_overlay(self._top, lower=self._image, upper=self.layer, work=self._work)
        root = Root(self._top)
        _furnish(root)
        outermost_first = sorted(mounts, key=lambda mount: len(PurePosixPath(mount.target).parts))
        for mount in outermost_first:
            _attach(root, mount)
        with suppress(OSError):  # it may lie in a read-only bind, and the start then fails with its name
            root.make(directory)
        for mount in outermost_first:
            if mount.read_only:
                isolation.make_read_only(Path(root.outer_of(mount.target)), with_mounts_below=False)
        if read_only:
            isolation.make_read_only(self._top, with_mounts_below=False)
        return root

    def unmount(self, root: Root) -> None:
        root.close()
        isolation.unmount(self._top)

    def wipe(self) -> None:
        confined.remove(self.layer)
        confined.remove(self._work)


def _furnish(root: Root) -> None:
    root.make("/proc")
    root.make("/sys")
    root.make("/.dockerenv", is_file=True)  # by which programs know that they run in a container
    devices = root.make("/dev")
    isolation.mount_memory(devices, "mode=755")
    for name in DEVICES:
        (devices / name).touch()
        isolation.bind(Path("/dev", name), devices / name)
    for name, target in LINKS.items():
        (devices / name).symlink_to(target)
    root.make("/dev/shm").chmod(0o1777)
    root.make("/etc")
    for path in (Path(root.outer_of(name, follows=False)) for name in OF_THE_ENGINE):
        if path.is_symlink():
            path.unlink()


def _attach(root: Root, mount: Mount) -> None:
    if mount.source is None:
        point = root.make(mount.target)
        options = [f"mode={mount.mode:o}"]
        if 0 < mount.size < isolation.DIRECTORY_BYTES_MAX:
            options.append(f"size={mount.size}")
        isolation.mount_memory(point, *options)
        root.note_mount(point, point)
        return
    source = _provided(mount.source, mount.original)
    if mount.subpath:
        source = _below(source, mount.subpath)
    point = root.make(mount.target, is_file=not source.is_dir())
    if mount.gets_files_of_image and not any(source.iterdir()):
        binds.copy(point, source, with_owners=False)
    isolation.bind(source, point)
    if not source.is_relative_to(isolation.DIRECTORY):  # now, or we might make the next mount point in a user's folder
        isolation.make_read_only(point, with_mounts_below=True)
    root.note_mount(point, source)


def _provided(source: Path, original: Path | None) -> Path:
    if not source.exists():
        source.parent.mkdir(parents=True, exist_ok=True)
        if original is not None and original.exists():
            binds.copy(original, source, with_owners=False)
        else:
            source.mkdir()
    return source


def _below(volume: Path, subpath: str) -> Path:
    """No link in the volume leads out of it."""
    inside = Root(volume)
    try:
        return inside.make(f"/{subpath}")
    finally:
        inside.close()
