"""Disk images, and copies of disks."""

import os
import subprocess
import sys
from contextlib import closing, suppress
from functools import partial
from pathlib import Path

import pytest

from harness.backends.local import disk_image, disks, mounts
from harness.backends.local.disk_image import DiskImage, disk_images
from harness.backends.local.file_limits import limit_files
from harness.backends.local.leftovers import make_run_directory, remove_leftovers, remove_run_directory
from harness.backends.real.disk_copy import DiskCopy
from harness.fit.fit import RunTarget
from harness.fit.runnable.obstacles import fault_support
from harness.support.errors import HostError
from tests.harness.namespaces.test_servers import until

needs_images = pytest.mark.skipif(not disk_images().ok, reason=disk_images().seen)


@pytest.fixture
def home():
    directory = make_run_directory()
    mounts.share(directory)
    yield directory
    remove_run_directory(directory)


@pytest.fixture
def image(home):
    made = DiskImage(home / "disk", home / "data")
    made.format()
    return made


@pytest.fixture
def ioctls(monkeypatch):
    """Every test of the guard needs this fake: the real ioctl stops any file system."""
    calls = []
    monkeypatch.setattr(disk_image, "ioctl", lambda *arguments: calls.append(arguments))
    return calls


def test_the_guard_refuses_a_plain_directory(tmp_path, ioctls):
    (tmp_path / "disk").mkdir()
    (tmp_path / "disk.img").touch()
    with pytest.raises(HostError, match="is not a mount of"):
        DiskImage(tmp_path / "disk", tmp_path / "data").lose_power()
    assert not ioctls


@needs_images
def test_the_guard_refuses_another_image(home, image, ioctls):
    (home / "other").symlink_to(home / "disk")
    (home / "other.img").touch()
    with pytest.raises(HostError, match="is not a mount of"):
        DiskImage(home / "other", home / "data").lose_power()
    assert not ioctls


@needs_images
def test_a_shutdown_without_effect_is_no_proof(image, ioctls):
    assert not image.lose_power() and len(ioctls) == 1


@needs_images
def test_a_power_loss_takes_only_what_is_not_synced(home, image):
    with (home / "data/file").open("wb", buffering=0) as file:
        file.write(b"old")
        os.fsync(file.fileno())
        os.pwrite(file.fileno(), b"new", 0)
    (home / "data/unsynced").write_text("x")
    assert image.lose_power()
    assert {path.name: path.read_text() for path in (home / "data").iterdir()} == {"file": "old"}


@needs_images
def test_a_full_disk_has_no_space_until_it_is_freed(home, image):
    image.fill()
    with pytest.raises(OSError, match="No space left"):
        (home / "data/file").write_text("x")
    image.free()
    assert image.lose_power()
    assert (home / "data/file").write_bytes(bytes(100_000))


def traces(name):
    found = []
    for path in (Path("/proc/self/mountinfo"), *Path("/sys/block").glob("loop*/loop/backing_file")):
        with suppress(OSError):
            found += [path.name] if name in path.read_text() else []
    return found


@needs_images
def test_clean_removes_the_mounts_and_loop_devices_of_a_killed_harness():
    code = """from harness.backends.local.disk_image import *
home = make_run_directory(); mounts.share(home); DiskImage(home / home.name, home / "data").format()
input(f"{home}\\n")
"""
    with subprocess.Popen([sys.executable, "-c", code], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as harness:
        home = Path(harness.stdout.readline().decode().strip())
        assert traces(home.name) == ["mountinfo", "backing_file"]
        harness.kill()
    remove_leftovers()
    until(lambda: not traces(home.name) and not home.exists())


def test_without_root_a_power_loss_is_skipped_with_the_reason(monkeypatch):
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr(disks, "disk_images", disk_images.__wrapped__)
    reason, remedy = fault_support(RunTarget("local"))["power loss"].split("; ")
    assert reason == "power loss needs disk images: only root can mount them"
    assert 'sudo env "PATH=$PATH"' in remedy


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_writes_fail_for_a_server_with_its_own_user():
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, user=65534, group=65534) as server:
        for failing, limit in ((True, "0"), (False, "unlimited")):
            limit_files([server.pid], failing=failing)
            assert Path(f"/proc/{server.pid}/limits").read_text().partition("Max file size")[2].split()[0] == limit


@pytest.mark.linux("for the backend local")
def test_a_copy_leaves_out_zeros_and_restores_them(tmp_path):
    (data := tmp_path / "data").mkdir()
    files = {"empty": b"", "plain": b"x", "wal": b"a" + bytes(3_000_000) + b"b" + bytes(200_000), "zeros": bytes(99)}
    for name, content in files.items():
        (data / name).write_bytes(content)
    with closing(DiskCopy(partial(disks.pack, data))) as copy:
        assert os.fstat(copy.archive.fileno()).st_size < 200_000
        disks.unpack(copy.archive, tmp_path / "twin")
    assert {path.name: path.read_bytes() for path in (tmp_path / "twin/data").iterdir()} == files
    (data / "wal").write_bytes(files["wal"].replace(b"b", b"c"))
    for directory, equal in ((tmp_path / "twin/data", True), (data, False)):
        with closing(DiskCopy(partial(disks.pack, directory))) as other:
            assert (other.files == copy.files) == equal
