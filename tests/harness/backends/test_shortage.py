"""What this machine has run out of makes a run unknown, and never invalid."""

import asyncio
import errno
import os
from pathlib import Path
from types import SimpleNamespace

import aiohttp
import pytest

from harness.backends.backend import Op
from harness.backends.docker.hosts import DockerHosts
from harness.backends.local import hosts as hosts_module
from harness.backends.local.hosts import LocalHosts
from harness.backends.real import shortage
from harness.backends.real.control_client import ControlClient
from harness.backends.real.shortage import (
    FILES_MIN,
    FREE_BYTES_MIN,
    Shortage,
    full_disk,
    oom_kills,
    raise_open_files_limit,
)
from harness.plan.campaign import parse_campaign
from harness.plan.compiler import compile_campaign
from harness.run import execution
from harness.subjects.subject import REFERENCE
from harness.support.errors import RunBroken

CAMPAIGN = b"""
name = "x"
shows = "what a machine without room does to a verdict"
[cluster]
nodes = 2
[load]
duration_s = 60.0
[[workloads]]
type = "gset"
rate = 10
"""
PLAN = compile_campaign(parse_campaign(CAMPAIGN, source="x"), 0, source="x")


def disk(free: int, inodes: int = 9) -> SimpleNamespace:
    return SimpleNamespace(f_bavail=free // 4096, f_frsize=4096, f_files=99, f_favail=inodes)


@pytest.fixture
def full(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shortage.os, "statvfs", lambda directory: disk(4096))


@pytest.mark.parametrize(
    ("found", "said"), [(disk(FREE_BYTES_MIN), None), (disk(4096), "0.0 MB are free"), (disk(1 << 40, 0), "no inode")]
)
def test_a_disk_is_full_without_bytes_and_without_inodes(found, said, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shortage.os, "statvfs", lambda directory: found)
    told = full_disk(Path("/x"))
    assert told is None if said is None else said in told and told.startswith("the disk of /x is full")


def test_a_disk_that_is_not_of_this_machine_is_not_full(tmp_path: Path) -> None:
    assert full_disk(tmp_path / "elsewhere") is None


@pytest.mark.real_nodes
def test_a_disk_that_fills_up_in_a_run_leaves_it_unknown(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The nodes crash, too, as they do when their journal cannot be written."""
    room = {"is": True}
    monkeypatch.setattr(shortage.os, "statvfs", lambda directory: disk(1 << 40 if room["is"] else 4096))
    outcome = execution.execute(PLAN, backend="local", progress=lambda share: room.update({"is": False}))
    assert outcome.verdict.validity == "unknown"
    (note,) = outcome.verdict.results[0].notes
    assert note.startswith("the harness failed, not the subject: the disk of /") and "is full" in note


@pytest.mark.real_nodes
def test_nodes_that_do_not_start_on_a_full_disk_leave_the_run_unknown(full, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_arguments, **_more):
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(hosts_module, "Process", refuse)
    verdict = execution.execute(PLAN, backend="local").verdict
    assert verdict.validity == "unknown" and "is full" in verdict.results[0].notes[0]


@pytest.mark.parametrize(
    ("number", "said"), [(errno.EMFILE, "file descriptor"), (errno.EAGAIN, "process"), (errno.ENOENT, None)]
)
def test_a_node_that_cannot_be_started_again_is_no_crash(
    number: int, said: str | None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*_arguments, **_more):
        raise OSError(number, os.strerror(number))

    hosts = LocalHosts(PLAN, REFERENCE)
    hosts.machines._directory = tmp_path
    hosts.machines.home(0).mkdir(parents=True, exist_ok=True)
    monkeypatch.setattr(hosts_module, "Process", refuse)
    with pytest.raises(hosts_module.HostError):
        asyncio.run(hosts.restart(0))
    assert hosts.broken() is None if said is None else said in (hosts.broken() or "")


@pytest.mark.parametrize(("code", "kills", "found"), [(-9, 1, True), (137, 1, True), (-9, 0, False), (70, 1, False)])
def test_a_node_that_the_kernel_ended_for_memory_is_no_crash(code: int, kills: int, found: bool) -> None:
    counts = iter([5, 5 + kills])
    machine = Shortage(lambda: next(counts))
    machine.note_exit("node 1", code)
    assert ("no memory left" in (machine.found or "")) == found


def test_the_kernels_count_is_read_where_there_is_one(tmp_path: Path) -> None:
    (tmp_path / "vmstat").write_text("pgfault 12\noom_kill 3\n")
    assert oom_kills(tmp_path / "vmstat") == 3 and oom_kills(tmp_path / "none") == 0


def test_a_harness_without_file_descriptors_does_not_say_that_a_node_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    async def exchange(*_arguments, **_more):
        key = SimpleNamespace(host="x", port=1, ssl=True)
        raise aiohttp.ClientConnectorError(key, OSError(errno.EMFILE, "Too many open files"))

    async def ask() -> None:
        control = ControlClient()
        try:
            await control.ask("x:1", "token", Op("", "", "digest"))
        finally:
            await control.close()

    monkeypatch.setattr(ControlClient, "exchange", exchange)
    with pytest.raises(RunBroken, match="file descriptor"):
        asyncio.run(ask())


def test_the_engines_disk_counts_for_containers(full, tmp_path: Path) -> None:
    hosts = DockerHosts(PLAN, REFERENCE)
    assert hosts.broken() is None, "an engine of another machine has no disk here"
    hosts.machines._disk = tmp_path
    assert "is full" in (hosts.broken() or "")


@pytest.mark.parametrize(("most", "said"), [(60, "may open 60 files here, and a node needs 256"), (1000, None)])
def test_nodes_get_the_files_that_they_need_or_the_run_is_unknown(most, said, monkeypatch: pytest.MonkeyPatch) -> None:
    allowed = [(60, most)]
    monkeypatch.setattr(shortage.resource, "getrlimit", lambda what: allowed[-1])
    monkeypatch.setattr(shortage.resource, "setrlimit", lambda what, limits: allowed.append(limits))
    told = raise_open_files_limit()
    assert told is None if said is None else said in told
    assert allowed[-1] == (min(most, FILES_MIN), most)
