"""Damage, an adapter's files, copies and clean-up follow no link out of a run's directory."""

import os
import subprocess
import sys
import tarfile
from io import BytesIO
from pathlib import Path, PurePath
from types import SimpleNamespace

import pytest

from harness.backends.damage import damage
from harness.backends.local import disks, leftovers, mounts
from harness.subjects.adapter.adapter import WrongAdapter
from harness.subjects.adapter.recipe import Functions
from harness.support import confined


def damaged(data, how, pattern):
    return damage(data, how, SimpleNamespace(seed=0, damage=SimpleNamespace(files=[pattern])), "kill-0", 0)


def a_run(home):
    """Return a data directory with one file of its own, and a directory beside the run that must stay as it is."""
    data, outside = home / "run/data", home / "outside"
    for directory in (data, outside):
        directory.mkdir(parents=True)
    (data / "own").write_text("own")
    (outside / "file").write_text("precious")
    return data, outside


def try_everything(data, outside):
    assert confined.files(data) == [PurePath("own")]
    disks.pack(data, archive := BytesIO())
    assert b"precious" not in archive.getvalue()
    with tarfile.open(fileobj=BytesIO(archive.getvalue())) as tar:
        assert "data/own" in tar.getnames()
    for how in ("bit-flip", "truncated", "lost-file"):
        assert damaged(data, how, "**/file") == ""
    confined.create(data, PurePath("file"), b"new")
    with pytest.raises(OSError, match=r"directory|mount point"):
        confined.create(data, PurePath("folder/new"), b"new")
    leftovers.remove_run_directory(data.parent)
    assert not (data / "own").exists()
    assert {path.name: path.read_text() for path in outside.iterdir()} == {"file": "precious"}


@pytest.mark.parametrize("link", [os.symlink, os.link])
def test_no_link_is_followed(tmp_path, link):
    data, outside = a_run(tmp_path)
    link(outside / "file", data / "file")
    link(outside / "file", data / ".other.part")
    (data / "folder").symlink_to(outside)
    confined.create(data, PurePath("other"), b"new")
    (data / "other").unlink()
    try_everything(data, outside)
    assert not data.parent.exists()


def test_an_adapters_file_behind_a_link_is_refused(tmp_path):
    data, outside = a_run(tmp_path)
    (data / "etc").symlink_to(outside)
    adapter = SimpleNamespace(__file__="adapter.py", files=lambda node: {"etc/conf": "new"})
    with pytest.raises(WrongAdapter, match="etc/conf lies behind a link"):
        Functions(adapter).write_files(SimpleNamespace(data=data), data)
    assert not (outside / "conf").exists()


def test_a_data_directory_that_is_a_link_is_not_entered(tmp_path):
    data, outside = a_run(tmp_path)
    (link := data.with_name("link")).symlink_to(outside)
    with pytest.raises(OSError, match="Not a directory"):
        damaged(link, "lost-file", "*")
    confined.remove(link)
    assert (outside / "file").exists() and not link.is_symlink()


def with_bind_mounts(home):
    data, outside = a_run(Path(home))
    (data / "folder").mkdir()
    (data / "file").touch()
    mounts.bind(outside, data / "folder")
    mounts.bind(outside / "file", data / "file")
    try_everything(data, outside)


def test_no_bind_mount_is_followed(tmp_path):
    apart = ["unshare", "--map-root-user", "--mount", "--propagation=private"]
    if subprocess.run([*apart, "true"], capture_output=True).returncode:
        pytest.skip("needs namespaces for mounts")
    code = "import runpy, sys; runpy.run_path(sys.argv[1])['with_bind_mounts'](sys.argv[2])"
    subprocess.run([*apart, sys.executable, "-c", code, __file__, tmp_path], check=True, timeout=120)


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_files_belong_to_the_owner_of_the_data_directory(tmp_path):
    data, _ = a_run(tmp_path)
    os.chown(data, 1234, 1235)
    confined.create(data, PurePath("etc/conf"), b"content")
    assert damaged(data, "bit-flip", "etc/*")
    assert {(path.stat().st_uid, path.stat().st_gid) for path in (data / "etc", data / "etc/conf")} == {(1234, 1235)}
