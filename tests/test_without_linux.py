"""The tests and the commands on macOS.  On Linux, they run under tests/machines/like_macos."""

import os
import subprocess
import sys

import pytest

from harness.support.places import ROOT
from harness.support.system import USE_LINUX
from tests.waiting import PATIENCE_S
from tests.without_linux import reason_to_skip

NEEDS_LINUX_TO_IMPORT = "tests/harness/lockstep/kernel/test_time.py"


def python(*arguments, **variables):
    command = [sys.executable, *arguments]
    environment = os.environ | variables
    return subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, timeout=3 * PATIENCE_S)


@pytest.mark.parametrize(
    ("file", "code", "is_skipped"),
    [
        ("tests/test_it.py", "import os; os.ABSENT", True),
        ("tests/test_it.py", "from socket import ABSENT", True),
        ("harness/backends/local/it.py", "open('/proc/absent')", True),
        ("harness/cli/it.py", "import os; os.ABSENT", False),
        ("knhk_mesh/it.py", "open('/proc/absent')", False),
        ("tests/test_it.py", "import absent", False),
        ("tests/test_it.py", "import json; json.ABSENT", False),
        ("tests/test_it.py", "open('/absent')", False),
    ],
)
def test_only_a_missing_part_of_linux_is_a_reason_to_skip_and_not_in_portable_code(file, code, is_skipped):
    with pytest.raises((AttributeError, ImportError, OSError)) as raised:
        exec(compile(code, ROOT / file, "exec"), {})
    assert bool(reason_to_skip(raised.value)) == is_skipped


def test_on_linux_no_error_becomes_a_skip(pytestconfig):
    assert pytestconfig.pluginmanager.has_plugin("tests.without_linux") == (sys.platform != "linux")


def test_a_file_that_needs_linux_is_skipped_with_its_reason_also_in_ci(children_like_macos):
    arguments = ["-m", "pytest", "-rs", "-p", "no:cacheprovider", NEEDS_LINUX_TO_IMPORT]
    done = python(*arguments, CI="true", PYTEST_DISABLE_PLUGIN_AUTOLOAD="1")
    assert done.returncode in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED), done.stdout
    assert "SKIPPED" in done.stdout and "needs Linux" in done.stdout


@pytest.mark.smoke
def test_doctor_offers_the_simulator_and_sends_the_rest_to_the_container(children_like_macos, tmp_path):
    printed = python("-m", "harness", "doctor", DOCKER_HOST=f"unix://{tmp_path}/absent").stdout
    assert [line for line in printed.splitlines() if line.endswith(": yes")] == ["campaigns on sim: yes"]
    assert printed.count(USE_LINUX) == 1
    assert "/proc" not in printed and "strace" not in printed


def test_a_sweep_works_with_workers_that_are_not_forked(children_like_macos, tmp_path):
    campaign = tmp_path / "short.toml"
    campaign.write_text('name = "short"\nshows = "x"\nload.duration_s = 1\nworkloads = [{ type = "gset" }]\n')
    done = python("-m", "harness", "sweep", str(campaign), "--seeds", "0-1", "--jobs", "2", "--store", str(tmp_path))
    assert done.returncode == 0, done.stdout + done.stderr
