"""The process of a run: what is equal in each run, and that nothing outlives the harness."""

import os
import shutil
import signal
import subprocess
import sys
import tempfile
from contextlib import suppress
from pathlib import Path

import psutil
import pytest

from harness.backends.simulator.lockstep.kernel.isolation import COVERED, why_not_isolated
from harness.run.records.store import LOG
from harness.support.places import ROOT
from tests.harness.lockstep.odd_subject import NODE, lives_of, needs_virtual_time, odd_campaign, odd_subject, run_odd
from tests.waiting import wait_for

AS_A_USER = ["unshare", "--user", "--map-user=1000", "--map-group=1000"]
"""The command has no root's rights, but may still read our files."""
WITHOUT_NAMESPACES = ["unshare", "--user"]
"""A user without a mapped id may make no namespace."""


def run_command(directory, way):
    options = ["--subject", odd_subject(directory, way), "--seed", "1", "--store", directory / "store"]
    return [sys.executable, "-m", "harness", "run", odd_campaign(directory), *options]


def has_user_namespaces():
    return shutil.which("unshare") and subprocess.run([*AS_A_USER, "true"], capture_output=True).returncode == 0


pytestmark = [
    needs_virtual_time,
    pytest.mark.skipif(why_not_isolated() or not has_user_namespaces(), reason="needs root, or user namespaces"),
]


def test_a_user_without_root_in_another_terminal_gets_the_same_run(tmp_path):
    run = run_odd(tmp_path, "fine")
    command = [*AS_A_USER, *run_command(tmp_path, "fine")]
    other = subprocess.run(command, cwd=ROOT, env=os.environ | {"TERMINAL": "other"}, capture_output=True, text=True)
    assert f"trace hash: {run.trace_hash}" in other.stdout, other.stderr
    logs = [path.read_text() for path in tmp_path.glob(f"store/odd/2*/{LOG}")]
    assert len(logs) == 2 and logs[0] == logs[1]  # they have the process ids, directories and variables
    assert lives_of(run, 0)[0]["pid"] < 10


def test_a_program_in_the_covered_directory_stays_visible(tmp_path):
    with tempfile.TemporaryDirectory(dir=COVERED) as directory:
        run = run_odd(tmp_path, "fine", node=shutil.copy(NODE, directory))
        assert run.verdict.validity == "valid" and [path.name for path in Path(directory).iterdir()] == [NODE.name]


@pytest.mark.parametrize(("wrapper", "ending"), [([], signal.SIGINT), (WITHOUT_NAMESPACES, signal.SIGKILL)])
def test_nothing_outlives_a_harness_that_ends_while_a_program_spins(tmp_path, wrapper, ending):
    temporary = tmp_path / "temporary"
    temporary.mkdir()
    command = [*wrapper, *run_command(tmp_path, "spins")]
    with subprocess.Popen(command, cwd=ROOT, env=os.environ | {"TMPDIR": str(temporary)}) as harness:
        try:
            wait_for(lambda: any(map(is_spinning, psutil.Process(harness.pid).children(recursive=True))))
            descendants = psutil.Process(harness.pid).children(recursive=True)
            assert len(descendants) == 5  # the origin, the keeper, the run and two programs
            assert bool(list(temporary.iterdir())) == bool(wrapper)
        finally:
            harness.send_signal(ending)
    wait_for(lambda: not any(map(is_alive, descendants)))
    assert not list(temporary.iterdir())


def is_spinning(process):
    with suppress(psutil.NoSuchProcess):
        return process.name() == "spinning"
    return False


def is_alive(process):
    try:
        return process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False
