"""Each test is in a part, and a test that the command line names runs in any part."""

import os
import subprocess
import sys
from pathlib import Path
from shutil import copy

import pytest

ROOT = Path(__file__).parents[1]
TESTS = """
import pytest

def test_plain(): pass

@pytest.mark.parametrize("backend", ["sim", "local"])
def test_both(backend): pass

@pytest.mark.real_nodes(problem=None)
def test_real(): pass

@pytest.mark.slow
def test_slow(): pass

@pytest.mark.smoke
@pytest.mark.slow
def test_law(): pass

@pytest.mark.smoke
@pytest.mark.containers
def test_smoke(): pass

@pytest.mark.containers(problem="no engine")
def test_image(): pass

@pytest.mark.real_nodes
@pytest.mark.parametrize("seed", [0, pytest.param(1, marks=pytest.mark.nightly)])
def test_seeds(seed): pass
"""


@pytest.mark.parametrize(
    ("arguments", "outcomes"),
    [
        ("--part quick", "plain PASSED, both[sim] PASSED, law PASSED, smoke PASSED"),
        ("--part slow", "slow PASSED"),
        ("--part containers", "smoke PASSED, image SKIPPED (no engine)"),
        ("--part real", "both[local] PASSED, real PASSED, seeds[0] PASSED"),
        ("--part nightly", "seeds[1] PASSED"),
        ("--part quick test_it.py::test_real", "real PASSED"),
        ("--part quick -k both", "both[sim] PASSED, both[local] PASSED"),
        ("--part quick -m containers", "smoke PASSED, image SKIPPED (no engine)"),
    ],
)
def test_which_tests_run(tmp_path, arguments, outcomes):
    (tmp_path / "test_it.py").write_text(TESTS)
    copy(ROOT / "conftest.py", tmp_path)
    environment = os.environ | {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "COLUMNS": "200"}
    command = [sys.executable, "-m", "pytest", "-v", "-o", "console_output_style=classic"]
    done = subprocess.run(
        [*command, *arguments.split()], cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=60
    )
    prefix = "test_it.py::test_"
    lines = [line.removeprefix(prefix).strip() for line in done.stdout.splitlines() if line.startswith(prefix)]
    assert ", ".join(line for line in lines if " " in line) == outcomes
