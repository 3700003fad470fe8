"""A program may look at its own process and its locks, and wait in native code, as on Linux."""

import os
from contextlib import closing
from pathlib import Path

import pytest

import knhk
from tests.harness.aio.programs_here import a_program, run_alone, starting_with
from tests.harness.namespaces.servers_here import needs_namespaces

SCENES = Path(__file__).with_name("process_scenes.py").read_text()
RESULTS = {
    "own_process": [],
    "lock_classes": [
        "_thread.lock",
        "_thread.RLock",
        "_queue.SimpleQueue",
        False,
        "<unlocked _thread.RLock object owner=0 count=0",
    ],
    "thread_name": [0],
    "writers": 3,
    "impatient_writer": ["OperationalError", True],
    "one_connection": [0, [1, 2]],
    "database_clock": True,
    "file_lock": ["BlockingIOError", "ok"],
    "semaphore": [False, True],
    "closed_socket": ["OSError", "ValueError"],
}
UNKNOWN = ["ProcessLookupError", "NoSuchProcess", "ProcessLookupError"]


@pytest.fixture(scope="module")
def scenes(tmp_path_factory):
    return a_program(tmp_path_factory.mktemp("processes"), SCENES, type="register", toml="deadline_s = 0.5")


def one_node(subject, **options):
    return closing(knhk.Cluster(1, subject=subject, store=subject.parent, operation_timeout_ms=10_000, **options))


@pytest.mark.parametrize("backend", ["sim", pytest.param("local", marks=needs_namespaces)])
def test_the_scenes_end_as_in_a_process(scenes, backend):
    with one_node(scenes, backend=backend) as cluster:
        assert {scene: cluster[0].invoke(scene) for scene in RESULTS} == RESULTS


def test_the_figures_of_a_process_repeat_with_the_seed(scenes):
    def figures(seed):
        with one_node(scenes, seed=seed) as cluster:
            return cluster[0].invoke("figures")

    assert figures(1) == figures(1) != figures(2)


def test_a_node_finds_neither_a_real_process_nor_its_earlier_life(scenes):
    with one_node(scenes) as cluster:
        earlier = cluster[0].invoke("pid")
        assert earlier >= int(Path("/proc/sys/kernel/pid_max").read_text())
        assert cluster[0].invoke("finds", value=earlier) == ["ok"] * 3
        with cluster.kill(0):
            pass
        assert cluster[0].invoke("finds", value=earlier) == UNKNOWN
        assert cluster[0].invoke("finds", value=os.getpid()) == UNKNOWN


@pytest.mark.parametrize(
    "line",
    [
        "import psutil, signal; psutil.Process().send_signal(signal.SIGCONT)",
        "import signal; signal.pthread_kill(threading.get_ident(), signal.SIGCONT)",
        "import signal; os.killpg(os.getpgrp(), signal.SIGCONT)",
    ],
)
def test_a_signal_to_the_own_process_gets_one_line(tmp_path, line):
    with pytest.raises(knhk.BadInput, match=r"adapter\.py:3.* sends a signal"):
        run_alone(a_program(tmp_path, starting_with(line)))


@pytest.mark.parametrize("place", ["data", "shared"])
def test_a_kill_releases_the_database_locks_of_all_threads(scenes, place):
    with one_node(scenes) as cluster:
        cluster[0].invoke("hold_and_wait", value=place)
        with cluster.kill(0):
            pass
        assert cluster[0].invoke("insert", value=place) == 1
    assert not any("the writer has gone on" in log.read_text() for log in scenes.parent.rglob("log.txt"))
