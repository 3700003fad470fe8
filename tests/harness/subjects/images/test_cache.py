"""The cache is safe with several processes, with an interruption, and with `clean`."""

import subprocess
import sys

import pytest

from harness.cli import setup_commands
from harness.subjects.images import cache
from harness.support.errors import HostError
from tests.harness.subjects.images.archives import as_tar, file, image, offer, saved, tar

APP = image(tar(*(file(f"lib/{number}") for number in range(200))))
USER = """
import sys
from harness.subjects.images.cache import unpacked
print(len(list(unpacked("app").root.glob("lib/*"))), "docker" in sys.modules, flush=True)
sys.stdin.read()
"""


@pytest.fixture(autouse=True)
def _archive(own_cache, tmp_path, monkeypatch):
    offer(tmp_path, monkeypatch, as_tar(saved({"app:latest": APP})))
    monkeypatch.setattr(setup_commands, "BACKENDS", {})


def start_user():
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    return subprocess.Popen([sys.executable, "-c", USER], text=True, **pipes)


def left_in(own_cache):
    return sorted(path.name for path in own_cache.glob("images/*/*") if path.name != cache.WORK_LOCK)


def test_several_processes_unpack_an_image_once(own_cache):
    users = [start_user() for _ in range(3)]
    outputs, errors = zip(*(user.communicate() for user in users), strict=True)
    assert set(outputs) == {"200 False\n"} and "".join(errors) == "unpacking the image app\n"
    assert left_in(own_cache) == [APP.id[7:]]


@pytest.mark.parametrize(("error", "raised"), [(KeyboardInterrupt(), KeyboardInterrupt), (OSError(28, ""), HostError)])
def test_an_interruption_and_a_full_disk_leave_nothing(own_cache, monkeypatch, error, raised):
    def fail(*_):
        raise error

    monkeypatch.setattr(cache, "write_tree", fail)
    with pytest.raises(raised):
        cache.unpacked("app")
    assert left_in(own_cache) == []


def test_what_a_killed_process_has_left_is_removed(own_cache):
    (own_cache / cache.IMAGES / cache.WORK / "image/root/half").mkdir(parents=True)
    assert not (cache.unpacked("app").root / "half").exists()
    assert left_in(own_cache) == [APP.id[7:]]


def unpack_another(tmp_path, monkeypatch, name):
    """Returns its folder's name.  A process that ends does it, because a process holds its images."""
    other = image(tar(file(name)))
    folder = tmp_path / name
    folder.mkdir(exist_ok=True)
    offer(folder, monkeypatch, as_tar(saved({"app:latest": other})))
    limited = f"from harness.subjects.images import eviction\neviction.KEPT_MAX = 2{USER}"
    subprocess.run([sys.executable, "-c", limited], input="", text=True, check=True, capture_output=True)
    return other.id[7:]


def test_the_least_recently_used_image_is_evicted_unless_it_is_in_use(own_cache, tmp_path, monkeypatch):
    with start_user() as user:
        user.stdout.readline()
        first, second = (unpack_another(tmp_path, monkeypatch, name) for name in ("first", "second"))
        (own_cache / cache.IMAGES / ("0" * 64)).symlink_to(second)  # as for an engine that has its own ids
        unpack_another(tmp_path, monkeypatch, "first")
        third = unpack_another(tmp_path, monkeypatch, "third")
        assert left_in(own_cache) == sorted([APP.id[7:], first, third])
    fourth = unpack_another(tmp_path, monkeypatch, "fourth")
    assert left_in(own_cache) == sorted([third, fourth])


def test_clean_empties_the_cache_unless_it_is_in_use(own_cache, tmp_path, capsys):
    assert setup_commands.clean() == 0 and "cache" not in capsys.readouterr().out and not own_cache.exists()
    (own_cache / "starts/closed/inner").mkdir(parents=True)
    (own_cache / "starts/closed").chmod(0)
    (own_cache / "starts/link").symlink_to(tmp_path)
    with start_user() as user:
        user.stdout.readline()
        assert setup_commands.clean() == 0 and "not emptied" in capsys.readouterr().out
        assert left_in(own_cache) == [APP.id[7:]]
    assert setup_commands.clean() == 0 and "emptied the cache" in capsys.readouterr().out
    assert [path.name for path in own_cache.iterdir()] == ["in-use.lock"] and any(tmp_path.iterdir())
