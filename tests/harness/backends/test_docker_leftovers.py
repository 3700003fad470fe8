"""However a run in containers ends, nothing of it stays; what a killed harness left is removed, and nothing else."""

import signal
import subprocess
import sys
from pathlib import Path

import pytest

from harness.backends.docker.engine import NODE_IMAGE, connect
from harness.backends.docker.leftovers import OWNER, remove_leftovers
from tests.further_cases import nightly
from tests.harness.backends.docker_here import needs_docker
from tests.waiting import PATIENCE_S, wait_for

pytestmark = needs_docker
ROOT = Path(__file__).resolve().parents[3]
CAMPAIGN = """
name = "short"
shows = "nothing but its own end"
[cluster]
nodes = 3
deadline_s = 60
[load]
duration_s = {seconds}
[[workloads]]
type = "gset"
[[faults]]
fault = "pause"
nodes = [1]
start_s = 0.5
"""
LONG_S = 10 * PATIENCE_S
"""A load, or a wait for the nodes, of this length does not end by itself while a test waits."""
PATIENT_START = f"""
import sys
from harness.__main__ import start
from harness.backends.real import readiness
readiness.READY_TIMEOUT_S = {LONG_S}
sys.exit(start())
"""
PATIENT_HARNESS = [sys.executable, "-c", PATIENT_START]


def of_owner(pid: int) -> list[str]:
    """Everything in the engine that harness `pid` has made: containers, networks, volumes."""
    client = connect()
    try:
        found = [(one.name, one.labels) for one in client.containers.list(all=True, ignore_removed=True)]
        found += [(one.name, one.attrs.get("Labels") or {}) for one in client.networks.list()]
        found += [(one.name, one.attrs.get("Labels") or {}) for one in client.volumes.list()]
    finally:
        client.close()
    return [name for name, labels in found if labels.get(OWNER, "").startswith(f"{pid}:")]


def start(tmp_path: Path, seconds: float, harness: list[str] = PATIENT_HARNESS) -> subprocess.Popen:
    campaign = tmp_path / "short.toml"
    campaign.write_text(CAMPAIGN.format(seconds=seconds))
    command = [*harness, "run", str(campaign), "--backend", "docker"]
    return subprocess.Popen(
        [*command, "--store", str(tmp_path / "store")],
        cwd=ROOT,
        start_new_session=True,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def wait_while_running(harness: subprocess.Popen, condition) -> None:
    wait_for(lambda: harness.poll() is not None or condition())
    assert harness.poll() is None, harness.stdout.read()


def wait_for_the_pause(harness: subprocess.Popen, tmp_path: Path) -> None:
    history = tmp_path / "store" / "short" / "latest" / "history.jsonl"
    wait_while_running(harness, lambda: history.exists() and b'"observed"' in history.read_bytes())


@pytest.fixture
def running(tmp_path: Path):
    """A harness in the midst of a run, with a container paused."""
    harness = start(tmp_path, LONG_S)
    try:
        wait_for_the_pause(harness, tmp_path)
        made = of_owner(harness.pid)
        assert len(made) == 5 + 1 + 7, made  # three nodes, relay and gateway; a network; six volumes and the relay's
        yield harness
    finally:
        harness.kill()
        harness.wait()
        remove_leftovers()


@pytest.mark.parametrize("number", [signal.SIGTERM, *nightly(signal.SIGINT)])
def test_a_harness_that_is_asked_to_end_ends_everything(running: subprocess.Popen, number: signal.Signals) -> None:
    running.send_signal(number)
    assert running.wait(PATIENCE_S) == 130
    assert of_owner(running.pid) == []


@pytest.mark.parametrize(
    ("made", "number"),
    [
        (1, signal.SIGTERM),
        (7, signal.SIGINT),
        *nightly(*((made, signal.SIGTERM) for made in (0, 3, 7, 13))),
        *nightly(*((made, signal.SIGINT) for made in (0, 1, 3, 13))),
    ],
)
def test_a_harness_that_is_interrupted_while_it_starts_ends_and_leaves_nothing(
    made: int, number: signal.Signals, tmp_path: Path
) -> None:
    """When `made` things of its run are there: none, a network, the gateway, nodes, all; threads make the next."""
    harness = start(tmp_path, LONG_S, PATIENT_HARNESS if made else [sys.executable, "-m", "harness"])
    try:
        if made:
            wait_while_running(harness, lambda: len(of_owner(harness.pid)) >= made)
        else:  # in the midst of its imports
            wait_while_running(harness, lambda: "_sodium" in Path(f"/proc/{harness.pid}/maps").read_text())
        harness.send_signal(number)
        said, _ = harness.communicate(timeout=PATIENCE_S)
        assert "Traceback" not in said and "Unclosed" not in said, said
        # If an import was interrupted within `exec`, Python ends itself by SIGINT.  A shell shows that as 130, too.
        codes = (130,) if made else (130, -signal.SIGINT)
        assert harness.returncode in codes and "interrupted" in said, said
        assert of_owner(harness.pid) == []
    finally:
        harness.kill()
        harness.wait()
        remove_leftovers()


@pytest.mark.usefixtures("own_cache")
def test_what_a_killed_harness_left_is_removed_and_nothing_else(running: subprocess.Popen) -> None:
    client = connect()
    bystander = client.containers.run(NODE_IMAGE, entrypoint=["sleep"], command=[str(LONG_S)], detach=True)
    try:
        running.kill()
        running.wait()
        subprocess.run([sys.executable, "-m", "harness", "clean"], cwd=ROOT, timeout=PATIENCE_S, check=True)
        assert of_owner(running.pid) == []
        bystander.reload()
        assert bystander.status == "running"
    finally:
        bystander.remove(force=True, v=True)
        client.close()


def test_a_run_that_comes_to_its_end_leaves_its_store_alone(tmp_path: Path) -> None:
    harness = start(tmp_path, 2)
    said, _ = harness.communicate(timeout=LONG_S)
    assert harness.returncode == 0, said
    assert of_owner(harness.pid) == []
    kept = tmp_path / "store" / "short" / "latest" / "nodes"
    for number in range(3):
        names = {one.name for one in (kept / f"node{number}").iterdir()}
        assert names == {"node.log", "data"}
        assert (kept / f"node{number}" / "data" / "journal.sqlite").stat().st_size > 0
    assert not list(kept.rglob("*.key")) and not list(kept.rglob("*.token"))
