"""Slow tests are named, listed, and then left out of the quick ones.  The times are made up, so no test here waits."""

import os
import subprocess
import sys
from pathlib import Path
from shutil import copy

import pytest

from tests.timing import LIST, read_list

ROOT = Path(__file__).parents[1]
CONFTEST = """
import pytest
from timing import Timing

def pytest_configure(config):
    config.pluginmanager.register(Timing(config))

@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    report = yield
    report.duration = item.callspec.params["seconds"] if report.when == "call" else 0
    return report
"""
TESTS = """
import pytest

takes = lambda *seconds: pytest.mark.parametrize("seconds", seconds)

@takes(*[0.04] * 100)
def test_many_quick_cases(seconds): pass

@takes(*[0.3] * 20)
def test_many_slow_cases(seconds): pass

@takes(16)
def test_a_search(seconds): pass

@takes(0.04)
def test_near_the_limit(seconds): pass

@takes(0)
def test_skipped(seconds): pytest.skip("not here")

@pytest.mark.smoke
@takes(9)
def test_a_whole_run(seconds): pass

@pytest.mark.real_nodes
@takes(9)
def test_real(seconds): pass
"""


@pytest.fixture
def run(tmp_path):
    (tmp_path / "tests").mkdir()
    copy(ROOT / "conftest.py", tmp_path)
    copy(ROOT / "tests/timing.py", tmp_path)
    (tmp_path / "pytest.ini").write_text("[pytest]\naddopts = --import-mode=importlib\npythonpath = .")
    (tmp_path / "tests/conftest.py").write_text(CONFTEST)
    (tmp_path / "tests/test_it.py").write_text(TESTS)
    environment = os.environ | {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}

    def run(*arguments):
        command = [sys.executable, "-m", "pytest", "-q", "--disable-warnings", *arguments]
        return subprocess.check_output(command, cwd=tmp_path, env=environment, text=True, timeout=60)

    return run


def in_file(*names):
    return {f"tests/test_it.py::test_{name}" for name in names}


@pytest.mark.parametrize("workers", [[], ["-p", "xdist.plugin", "-n", "1"]])
def test_recording_names_the_new_slow_tests(run, workers):
    named = run("--record-slow", *workers).partition("new slow tests")[2]
    assert [line.strip() for line in named.splitlines() if "::" in line] == [
        "16.0 s  tests/test_it.py::test_a_search",
        "6.0 s  tests/test_it.py::test_many_slow_cases",
    ]


def test_recorded_tests_leave_the_quick_ones(run, tmp_path):
    assert "slow" not in run("--part", "quick")  # a user gets no advice for maintainers
    run("--record-slow")
    assert read_list(tmp_path / LIST) == in_file("a_search", "many_slow_cases")
    assert "102 passed" in run("--part", "quick")
    assert "21 passed" in run("--part", "slow")


def test_a_test_leaves_the_list_if_it_is_gone_or_clearly_quick(run, tmp_path):
    stay = in_file("near_the_limit", "skipped", "a_search")
    (tmp_path / LIST).write_text("\n".join(stay | in_file("removed", "many_quick_cases") | {"tests/gone.py::test_a"}))
    (tmp_path / "tests/test_it.py").write_text(TESTS.replace("[0.04]", "[0.01]"))
    run("--record-slow", "-k", "not search and not many_slow")
    assert read_list(tmp_path / LIST) == stay
