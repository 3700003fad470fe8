"""make and ./knhk install only what a command needs, and only once.  The installer here just notes its arguments."""

import os
import subprocess
import sys
from pathlib import Path
from shutil import copy

import pytest

ROOT = Path(__file__).parents[1]


@pytest.fixture
def shell(tmp_path):
    """Runs a command in a fresh checkout whose harness prints its arguments."""
    for name in ("Makefile", "knhk", "pyproject.toml", "constraints.txt"):
        copy(ROOT / name, tmp_path)
    (tmp_path / "harness").mkdir()
    (tmp_path / "harness/__main__.py").write_text("import sys; print(*sys.argv[1:])")
    (tmp_path / "uv").write_text('#!/bin/sh\ntest ! -e offline && echo "$@" >>installs\n')
    (tmp_path / "uv").chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "PYTHON": sys.executable}
    return lambda command: subprocess.run(
        command, shell=True, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=60
    )


def test_the_first_command_installs_the_package_without_extras(shell, tmp_path):
    assert shell("./knhk list").stdout == "list\n"
    assert shell("make campaign").stdout == "campaigns --for 15s --real ticks,telemetry\n"
    assert shell("make campaign CAMPAIGN_FOR=").stdout == "campaigns --real ticks,telemetry\n"
    assert shell("make campaign ARGS=halves").stdout == "campaigns --for 15s halves\n"
    (install,) = (tmp_path / "installs").read_text().splitlines()
    assert install.endswith("-c constraints.txt -e .")


def test_a_failed_installation_is_made_up_for(shell, tmp_path):
    failed = shell("touch offline; ./knhk list")
    assert (failed.returncode, failed.stdout) == (64, "") and "run this command again" in failed.stderr
    assert shell("rm offline; ./knhk list").stdout == "list\n" and (tmp_path / "installs").exists()


def test_a_users_own_environment_stays_as_it_is(shell, tmp_path):
    assert shell('"$PYTHON" -m venv --without-pip .venv; ./knhk nightly').stdout == "nightly\n"
    assert not (tmp_path / "installs").exists()


@pytest.mark.parametrize(
    ("target", "extra"),
    [("test", "test"), ("check", "check"), ("docs", "docs"), ("local", "parallel"), ("setup", "dev")],
)
def test_a_target_installs_one_extra(shell, target, extra):
    planned = shell(f"make --dry-run {target} UV=").stdout
    assert planned.count("-m pip install") == 1 and f"-e '.[{extra}]'" in planned


def test_the_quick_tests_do_not_wait_for_toxiproxy(shell):
    assert "install-toxiproxy" not in shell("make --dry-run test").stdout
    assert "install-toxiproxy" in shell("make --dry-run test ARGS=tests/faults").stdout
