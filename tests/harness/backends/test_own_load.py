"""How much of the machine a run needs, and which processes belong to it."""

import os
import subprocess
from pathlib import Path

import psutil
import pytest

from harness.backends.local.processes import Process
from harness.backends.real.own_load import OwnLoad, Usage, demand, is_filling, used_between
from harness.backends.real.starvation import CpuTimes, read_cpu_times
from harness.support.scheduler import ThreadTimes


@pytest.mark.parametrize(
    ("ran", "waited", "needed"), [(100, 0, 1), (20, 80, 1), (5, 50, 0.05)], ids=["spins", "spins under load", "sleeps"]
)
def test_waiting_counts_only_for_a_thread_that_hardly_sleeps(ran, waited, needed):
    assert demand({}, {2: Usage(1, ran, {2: ThreadTimes(ran, waited)})}, 100) == pytest.approx(needed)


def test_a_dead_process_and_its_successor_count_once():
    before = {1: Usage(0, 0, {}), 2: Usage(1, 1000, {})}
    assert demand(before, {1: Usage(0, 1030, {}), 3: Usage(1, 20, {})}, 100) == 0.5


@pytest.mark.parametrize(
    ("ran", "waited", "fills"),
    [(98, 2, True), (80, 20, True), (50, 50, False), (10, 88, False), (78, 0, False)],
    ids=["spins", "spins beside light load", "shares with an equal load", "is behind under heavy load", "sleeps"],
)
def test_a_run_is_blamed_only_if_it_has_used_most_of_the_machine(ran, waited, fills):
    nodes = {pid: Usage(1, ran, {pid: ThreadTimes(ran, waited)}) for pid in (2, 3)}
    assert is_filling({}, nodes, 100, processors=2) == fills


def test_the_end_of_a_container_takes_nothing_from_the_share_of_the_others():
    harness, engine, init, server, other_node = 1, 9, 2, 3, 4
    before = {harness: Usage(0, 0, {}), init: Usage(engine, 1, {}), server: Usage(init, 5000, {})}
    after = {harness: Usage(0, 10, {}), other_node: Usage(engine, 80, {})}
    assert used_between(before, after) == 90


@pytest.mark.skipif(not psutil.LINUX, reason="needs Linux")
def test_what_a_container_used_before_the_measurement_does_not_count(monkeypatch):
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as contained:
        read_text, groups = Path.read_text, Path(f"/proc/{contained.pid}/cgroup")
        monkeypatch.setattr(Path, "read_text", lambda path: "0::/docker/c0ffee" if path == groups else read_text(path))
        _, first_reading = OwnLoad(0, frozenset({"/docker/c0ffee"}))._readings[0]
    assert contained.pid in first_reading


def test_an_idle_processor_that_the_run_may_not_use_does_not_count(tmp_path):
    (tmp_path / "stat").write_text("cpu  9 0 0 9 0\ncpu1 9 0 0 0 0\ncpu10 0 0 0 9 0\n")
    assert read_cpu_times(tmp_path / "stat", processors={1}) == CpuTimes(idle=0, total=9)


@pytest.mark.skipif(not psutil.LINUX, reason="needs Linux")
def test_a_node_and_its_children_belong_to_the_run_and_other_children_of_the_harness_do_not(tmp_path):
    own_load = OwnLoad(0)
    node = Process(["sh", "-c", "sleep 60 & wait"], log=tmp_path / "log", directory=tmp_path)
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as stranger:
        try:
            while len(members := node.members()) == 1:
                os.sched_yield()
            found = own_load.read()
        finally:
            node.kill()
    assert len(members) == 2 and {os.getpid(), *members} <= found.keys() and stranger.pid not in found


@pytest.mark.skipif(not psutil.LINUX, reason="needs Linux")
@pytest.mark.parametrize(("share", "fills"), [(1.0, True), (0.1, False)])
def test_containers_that_cannot_be_seen_count_by_their_total(share, fills):
    elapsed_ns, totals = 10**12, [0]
    own_load = OwnLoad(0, unseen_ns=lambda: totals[-1])
    totals.append(int(share * elapsed_ns * len(own_load.processors)))
    assert own_load.fills_machine(elapsed_ns) == fills
