"""A node's disk as an ext4 image on a loop device, which can lose power or become full.  This needs root.

A power loss is ext4's shutdown ioctl, which drops the page cache and the open transaction, and then a new mount.
The node sees only its data and its layers (`confine`), so it never finds lost+found or the harness's files.

The power loss took effect if an unsynced write of the harness is gone afterwards.  For a full disk, a file of the
harness takes all free space.
"""

from __future__ import annotations

import errno
import os
import shutil
import struct
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from fcntl import ioctl
from functools import cache
from pathlib import Path

from harness.backends.kind import Finding
from harness.backends.local import mounts
from harness.backends.local.confine import LAYERS, VIEWS
from harness.backends.local.leftovers import make_run_directory, remove_run_directory
from harness.support.errors import HostError

IMAGE_BYTES = 4 << 30
"""The image is a sparse file.  It takes only the space that the node has written."""
BLOCK_BYTES = 4096
EXT4_IOC_SHUTDOWN, NOLOGFLUSH = 0x8004587D, 2
FORMAT = ("-qF", "-m0", f"-b{BLOCK_BYTES}", "-O^resize_inode", "-Elazy_itable_init=1,lazy_journal_init=1,nodiscard")
NO_OWN_SYNCS = "commit=600,noauto_da_alloc,noinit_itable"
"""ext4 shall not sync by itself what the program has not synced."""
OPTIONS = f"loop,nodev,nosuid,{NO_OWN_SYNCS}"
WAIT_S = 20.0
WHAT = "disk images"


class DiskImage:
    """The disk behind the directory `data`.  The image is mounted at `root`.  Methods raise HostError and OSError."""

    def __init__(self, root: Path, data: Path) -> None:
        self.file = root.with_suffix(".img")
        self._root, self._data = root, data
        self.data = root / "data"
        """The node's directory, as a path in the image."""
        self._filler = root / "filler"

    def format(self) -> None:
        """Make the disk, or replace it by an empty one."""
        if self.file.exists():
            self._unmount()
        make_file_system(self.file)
        self._mount()
        self.sync()

    def _mount(self) -> None:
        self._root.mkdir()
        run_program("mount", "-n", "-text4", "-o", OPTIONS, self.file, self._root)
        for source, target in ((self.data, self._data), (self._root / LAYERS, self._data.with_name(LAYERS))):
            for directory in (source, target):
                directory.mkdir(mode=0o700, parents=True, exist_ok=True)
            mounts.bind(source, target)

    def _unmount(self) -> None:
        with self._opened() as root:
            device = os.fstat(root).st_dev
        for path in (*self._data.with_name(VIEWS).glob("*"), self._data.with_name(LAYERS), self._data, self._root):
            mounts.detach(path)
            path.rmdir()  # this also removes the copies in namespaces that do not follow ours
        until = time.monotonic() + WAIT_S
        while self._is_behind(device):
            if time.monotonic() > until:
                raise HostError(f"{self._data} cannot be unmounted: a process outside the node has a file open there")
            time.sleep(0.005)

    def _is_behind(self, device: int) -> bool:
        """Return whether `device` is a loop device on this image."""
        backing = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/loop/backing_file")
        with suppress(OSError):
            return os.path.samestat(Path(os.fsdecode(backing.read_bytes()[:-1])).stat(), self.file.lstat())
        return False

    @contextmanager
    def _opened(self) -> Iterator[int]:
        """Yield a descriptor that is proven to lie on this image.  On any other, a fault would hit the machine."""
        root = os.open(self._root, os.O_RDONLY | os.O_DIRECTORY)
        try:
            if not self._is_behind(os.fstat(root).st_dev):
                raise HostError(f"{self._root} is not a mount of {self.file}")
            yield root
        finally:
            os.close(root)

    def sync(self) -> None:
        with self._opened() as root:
            mounts.sync(root)

    def lose_power(self) -> bool:
        """Drop all that is not synced.  The node must be dead.  Return whether an unsynced test write was lost."""
        canary, content = self._root / "canary", os.urandom(16)
        with self._opened() as root:
            canary.write_bytes(content)
            ioctl(root, EXT4_IOC_SHUTDOWN, struct.pack("I", NOLOGFLUSH))
        self._unmount()
        self._mount()
        self.free()  # the filler's removal may be lost, too
        return not canary.exists() or canary.read_bytes() != content

    def fill(self) -> None:
        with self._opened() as root:
            filler = os.open(self._filler.name, os.O_WRONLY | os.O_CREAT, 0o600, dir_fd=root)
        try:
            take_free_space(filler)
        finally:
            os.close(filler)

    def free(self) -> None:
        self._filler.unlink(missing_ok=True)


def make_file_system(image: Path) -> None:
    with image.open("wb") as file:
        file.truncate(IMAGE_BYTES)
    run_program("mkfs.ext4", *FORMAT, image)


def take_free_space(filler: int) -> None:
    """Let an open file grow until the kernel refuses a single block."""
    while True:
        free = os.fstatvfs(filler).f_bavail
        try:
            os.posix_fallocate(filler, os.fstat(filler).st_size, max(1, free // 2) * BLOCK_BYTES)
        except OSError as error:
            if error.errno != errno.ENOSPC:
                raise
            return


def run_program(name: str, *arguments: str | Path) -> None:
    program = shutil.which(name) or shutil.which(name, path="/usr/sbin:/sbin")
    if program is None:
        raise HostError(f"the program {name} is missing")
    try:
        done = subprocess.run([program, *arguments], capture_output=True, timeout=WAIT_S, start_new_session=True)
    except subprocess.TimeoutExpired:
        raise HostError(f"{name} did not end in {WAIT_S:g} s") from None
    if done.returncode:
        raise HostError(f"{name} failed: {' '.join(done.stderr.decode(errors='replace').split())}")


@cache
def disk_images() -> Finding:
    """Find out whether this user can mount an image here, by mounting one."""
    if os.geteuid() != 0:
        remedy = "run as root for power loss and really full disks; a container also needs --privileged for them"
        return Finding(False, WHAT, "only root can mount them", remedy)
    directory = None
    try:
        directory = make_run_directory()
        mounts.share(directory)
        DiskImage(directory / "disk", directory / "data").format()
    except (HostError, OSError) as error:
        remedy = "power loss needs e2fsprogs, mount and loop devices; a container needs --privileged"
        return Finding(False, WHAT, str(error), remedy)
    finally:
        if directory is not None:
            remove_run_directory(directory)
    return Finding(True, WHAT, "ext4 on loop devices, for power loss and full disks")
