"""`make test` runs the quick tests without assertion rewriting and with brief reports, and still shows each failure."""

import os
import subprocess
import sys
from pathlib import Path
from shutil import copy

import pytest

ROOT = Path(__file__).parents[1]
PASSING = """
import pytest

def test_passes(): pass

def test_is_skipped(): pytest.skip("not here")
"""
FAILING = """
@pytest.fixture
def fails_in_teardown():
    yield
    raise OSError

def test_fails():
    assert 20 + 22 == 43

def test_fails_afterwards(fails_in_teardown): pass
"""


def make_test(checkout, tests):
    for name in ("Makefile", "conftest.py", "tests/overhead.py"):
        copy(ROOT / name, checkout)
    (checkout / "pytest.ini").write_text("[pytest]\naddopts = -p xdist.plugin -p overhead\npythonpath = .")
    (checkout / "test_it.py").write_text(tests)
    environment = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    variables = [f"VENV_PYTHON={sys.executable}", "ONE_WORKER_A_CORE=-n 1"]
    command = ["make", "--old-file=.venv/.installed-test", "test", *variables]
    return subprocess.run(command, cwd=checkout, env=environment, capture_output=True, text=True, timeout=120)


@pytest.mark.parametrize("has_failures", [False, True])
def test_each_outcome_is_counted_and_a_failure_shows_its_values(tmp_path, has_failures):
    done = make_test(tmp_path, PASSING + FAILING if has_failures else PASSING)
    if has_failures:
        first_run, _, second_run = done.stdout.partition("Running the failed tests again")
        assert "1 failed, 2 passed, 1 skipped, 1 error" in first_run
        assert "assert (20 + 22) == 43" in second_run
    else:
        assert "1 passed, 1 skipped" in done.stdout
    assert (done.returncode != 0) == has_failures
    assert ("have passed" in done.stdout) != has_failures
