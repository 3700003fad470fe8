"""Each planted bug gets a new process without the mesh, and no process is left.  A script stands for `launch.py`."""

import os
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor

import psutil
import pytest

from knhk_dev.launcher import LAUNCHER, Launcher, last_line
from tests.waiting import wait_for

SCRIPT = """
import os, sys, time, types
from pathlib import Path

what = sys.argv[1]
if what == "look":
    import checkers.compose

    print(os.getpid(), os.getppid(), "knhk_mesh" in sys.modules, hasattr(checkers.compose, "planted"))
    checkers.compose.planted = True
elif what == "modules":
    ours = [module for name, module in sys.modules.items() if name.startswith(("harness.", "faults.", "checkers."))]
    held = [value for module in ours for value in vars(module).values() if isinstance(value, types.ModuleType)]
    assert [module for module in held if module.__name__ not in sys.modules] == []
    assert "harness.plan.compiler" in sys.modules
elif what == "raise":
    raise ValueError("planted")
elif what == "die":
    os.kill(os.getpid(), 9)
elif what == "hang":
    Path(__file__).with_name("child").symlink_to(str(os.getpid()))
    time.sleep(600)
"""


@pytest.fixture
def launcher(tmp_path):
    (tmp_path / LAUNCHER).write_text(SCRIPT)
    return Launcher(tmp_path)


def run_each(launcher, *commands):
    return list(launcher.each(lambda command: launcher.run(command, []), commands, 1, "commands"))


def hanging_child(launcher):
    link = launcher.directory / "child"
    wait_for(link.is_symlink)
    return int(link.readlink().name)


def is_running(pid):
    try:
        return psutil.Process(pid).status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


def test_one_server_forks_for_each_command_and_no_command_affects_the_next(launcher):
    first, raised, died, modules, last = run_each(launcher, "look", "raise", "die", "modules", "look")
    child, server, has_mesh, has_bug = first.stdout.split()
    assert (has_mesh, has_bug) == ("False", "False")
    assert last.stdout.split()[0] != child and last.stdout.split()[1:] == [server, "False", "False"]
    assert (raised.returncode, last_line(raised)) == (1, "ValueError: planted")
    assert died.returncode == -signal.SIGKILL
    assert modules.returncode == 0, modules.stderr  # no module holds on to one whose import was refused halfway
    assert not is_running(int(server))


def test_a_command_is_ended_when_its_time_is_over(launcher, monkeypatch):
    monkeypatch.setattr("knhk_dev.launcher.TIMEOUT_S", 0.1)
    with pytest.raises(subprocess.TimeoutExpired):
        launcher.run("hang", [])
    script = str(launcher.directory / LAUNCHER)
    commands = [process.info["cmdline"] or () for process in psutil.process_iter(["cmdline"])]
    assert [command for command in commands if script in command] == []


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_a_child_ends_with_its_server_and_the_next_command_gets_a_new_server(launcher, number):
    with ThreadPoolExecutor() as pool:
        results = pool.submit(run_each, launcher, "hang", "look")
        child = hanging_child(launcher)
        os.kill(psutil.Process(child).ppid(), number)
        ended, following = results.result()
    assert ended.returncode != 0 and following.returncode == 0
    wait_for(lambda: not is_running(child))
