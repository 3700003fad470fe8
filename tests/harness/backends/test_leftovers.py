"""However a run ends, nothing of it stays: no process, no socket, no directory.

Every run removes what killed harnesses have left, so runs of other tests may do so here, too.
"""

import os
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path

import pytest

from harness.backends.local.leftovers import PREFIX, leftover_directories, leftover_processes, remove_leftovers
from harness.backends.local.processes import OWNER, owner_mark
from harness.support.errors import EXIT_UNKNOWN
from tests.waiting import PATIENCE_S

pytestmark = pytest.mark.real_nodes

ROOT = Path(__file__).resolve().parents[3]
CAMPAIGN = """
name = "short"
shows = "nothing but its own end"
[cluster]
nodes = 2
transports = ["quic"]
[load]
duration_s = {seconds}
[[workloads]]
type = "gset"
[[faults]]
fault = "pause"
nodes = [1]
start_s = 0.5
"""


def processes_of(owner_pid: int) -> list[int]:
    """Every process on this machine that was started by harness `owner_pid`."""
    found = []
    for entry in Path("/proc").iterdir():
        if entry.name.isdecimal():
            try:
                environment = (entry / "environ").read_bytes()
            except OSError:
                continue
            if f"{OWNER}={owner_pid}:".encode() in environment:
                found.append(int(entry.name))
    return found


def directories_of(owner_pid: int) -> list[Path]:
    return list(Path(tempfile.gettempdir()).glob(f"{PREFIX}{owner_pid}-*"))


@pytest.fixture
def running(tmp_path: Path):
    """A harness in the midst of a run, with a node paused."""
    campaign = tmp_path / "short.toml"
    campaign.write_text(CAMPAIGN.format(seconds=60))
    command = [sys.executable, "-m", "harness", "run", str(campaign), "--backend", "local"]
    before = signal.signal(signal.SIGHUP, signal.SIG_DFL)  # if the tests run under nohup, the harness would ignore it
    harness = subprocess.Popen(
        [*command, "--store", str(tmp_path / "store")],
        cwd=ROOT,
        start_new_session=True,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    signal.signal(signal.SIGHUP, before)
    try:
        until = time.monotonic() + PATIENCE_S
        history = tmp_path / "store" / "short" / "latest" / "history.jsonl"
        while not (history.exists() and b'"observed"' in history.read_bytes()):
            assert harness.poll() is None and time.monotonic() < until, harness.stdout.read()
            time.sleep(0.05)
        assert len(processes_of(harness.pid)) == 3 and len(directories_of(harness.pid)) == 1
        yield harness
    finally:
        harness.kill()
        harness.wait()
        remove_leftovers()


def test_a_harness_whose_terminal_closes_ends_everything(running: subprocess.Popen) -> None:
    running.send_signal(signal.SIGHUP)
    assert running.wait(PATIENCE_S) == 130
    assert processes_of(running.pid) == [] and directories_of(running.pid) == []
    assert "Traceback" not in running.stdout.read()


def test_a_harness_that_is_interrupted_while_nodes_start_ends_everything(tmp_path: Path) -> None:
    (tmp_path / "short.toml").write_text(CAMPAIGN.format(seconds=60))
    (tmp_path / "s.toml").write_text(
        f'name = "hangs"\ncommand = ["{sys.executable}", "-c", "import time; time.sleep(99)", "{{config}}"]\n'
    )
    options = ["--backend", "local", "--subject", str(tmp_path / "s.toml"), "--store", str(tmp_path / "store")]
    harness = subprocess.Popen(
        [sys.executable, "-m", "harness", "run", str(tmp_path / "short.toml"), *options],
        cwd=ROOT,
        start_new_session=True,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    try:
        until = time.monotonic() + PATIENCE_S
        while len(processes_of(harness.pid)) < 3:
            assert harness.poll() is None and time.monotonic() < until
            time.sleep(0.05)
        harness.send_signal(signal.SIGINT)
        said, _ = harness.communicate(timeout=PATIENCE_S)
        assert harness.returncode == 130 and "Traceback" not in said, said
        assert processes_of(harness.pid) == [] and directories_of(harness.pid) == []
    finally:
        harness.kill()
        harness.wait()
        remove_leftovers()


def test_a_relay_that_ends_leaves_the_run_unknown_and_says_so(running: subprocess.Popen) -> None:
    (relay,) = (pid for pid in processes_of(running.pid) if b"relay_udp" in Path(f"/proc/{pid}/cmdline").read_bytes())
    os.kill(relay, signal.SIGKILL)
    said, _ = running.communicate(timeout=60)
    assert running.returncode == EXIT_UNKNOWN, said
    assert "the harness failed, not the subject: the relay has ended by itself (exit -9)" in said, said
    assert processes_of(running.pid) == [] and directories_of(running.pid) == []


def naming(mark: Path) -> list[str]:
    """Every process with `mark` on its command line: a harness, and those of its pool."""
    found = []
    for entry in Path("/proc").glob("[0-9]*/cmdline"):
        with suppress(OSError):
            found += [entry.parent.name] if str(mark).encode() in entry.read_bytes() else []
    return found


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_a_sweep_that_ends_takes_the_runs_of_its_pool_with_it(number: signal.Signals, tmp_path: Path) -> None:
    (tmp_path / "short.toml").write_text(CAMPAIGN.format(seconds=60))
    options = ["--seeds", "0-5", "--jobs", "2", "--backend", "local", "--store", str(tmp_path / "store")]
    harness = subprocess.Popen(
        [sys.executable, "-m", "harness", "sweep", str(tmp_path / "short.toml"), *options],
        cwd=ROOT,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    try:
        until = time.monotonic() + PATIENCE_S
        while len(list((tmp_path / "store").glob("short/2*/history.jsonl"))) < 2:
            assert harness.poll() is None and time.monotonic() < until
            time.sleep(0.05)
        harness.send_signal(number)
        said, _ = harness.communicate(timeout=PATIENCE_S)  # until the pool has closed it, too
        assert harness.returncode == (130 if number == signal.SIGTERM else -number) and "Traceback" not in said, said
        while naming(tmp_path) and time.monotonic() < until + 30:
            time.sleep(0.05)
        assert naming(tmp_path) == []
    finally:
        harness.kill()
        harness.wait()
        for pid in naming(tmp_path):
            os.kill(int(pid), signal.SIGKILL)
        remove_leftovers()


@pytest.mark.usefixtures("own_cache")
def test_what_a_killed_harness_left_is_found_and_removed_and_nothing_else(running: subprocess.Popen) -> None:
    bystander = subprocess.Popen(
        [sys.executable, "-c", "import time; time.sleep(60)"], env={**os.environ, OWNER: owner_mark()}
    )
    try:
        running.kill()
        running.wait()
        found, directories = leftover_processes(), leftover_directories()
        assert set(processes_of(running.pid)) <= set(found)
        assert set(directories_of(running.pid)) <= set(directories)
        subprocess.run([sys.executable, "-m", "harness", "clean"], cwd=ROOT, timeout=60, check=True)
        assert processes_of(running.pid) == [] and directories_of(running.pid) == []
        assert bystander.poll() is None
    finally:
        bystander.kill()
        bystander.wait()


def test_a_run_that_comes_to_its_end_leaves_its_store_alone(tmp_path: Path) -> None:
    campaign = tmp_path / "short.toml"
    campaign.write_text(CAMPAIGN.format(seconds=2))
    harness = subprocess.Popen(
        [sys.executable, "-m", "harness", "run", str(campaign), "--backend", "local", "--store", str(tmp_path / "s")],
        cwd=ROOT,
        stdout=subprocess.PIPE,
        text=True,
    )
    said, _ = harness.communicate(timeout=60)
    assert harness.returncode == 0, said
    assert processes_of(harness.pid) == [] and directories_of(harness.pid) == []
    kept = tmp_path / "s" / "short" / "latest"
    assert {one.name for one in kept.iterdir()} >= {"plan.json", "history.jsonl", "verdict.json", "drift.json"}
    for number in range(2):
        assert {one.name for one in (kept / "nodes" / f"node{number}").iterdir()} == {"node.log", "data"}
        assert (kept / "ticks" / f"node{number}-merge.hlog").is_file()
    assert not list(kept.rglob("*.key")) and not list(kept.rglob("*.token"))
