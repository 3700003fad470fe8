"""What an asyncio program meets in the simulator."""

import socket
import sys
import time
from contextlib import closing
from pathlib import Path
from types import BuiltinFunctionType

import pytest

import knhk
from harness.run.extra_runs import failed_start
from tests.harness.aio.programs_here import a_program, run_alone, starting_with

SCENES = Path(__file__).with_name("scenes.py").read_text()


@pytest.fixture(scope="module")
def scenes(tmp_path_factory):
    return a_program(tmp_path_factory.mktemp("scenes"), SCENES, type="register")


def cluster_of(subject, **options):
    return closing(knhk.Cluster(2, subject=subject, store=subject.parent, operation_timeout_ms=60_000, **options))


@pytest.mark.parametrize("seed", range(5))
def test_a_stream_arrives_whole_over_a_bad_link(scenes, seed):
    with cluster_of(scenes, seed=seed) as cluster:
        cluster.link(loss=0.3, duplicate=0.3, reorder=0.3, latency_ms=30)
        cluster.partition([0], duration_s=5)
        assert cluster[0].invoke("half_close")


def test_a_killed_node_runs_no_finally_and_shares_no_module(scenes):
    with cluster_of(scenes) as cluster:
        cluster[0].invoke("say_goodbye")
        assert cluster[0].invoke("seen") == ["armed"]
        with cluster.kill(0), pytest.raises(knhk.OperationFailed, match="ConnectionRefusedError"):
            cluster[1].invoke("half_close")
        cluster.sleep(1)
        for _ in range(10):  # enough steps for the garbage collector
            cluster[1].invoke("half_close")
        assert [node.invoke("seen") for node in cluster] == [[], ["hello"]]


def test_time_and_randomness_are_those_of_the_node_and_the_seed(scenes, tmp_path, monkeypatch):
    def ambient(subject, seed):
        with cluster_of(subject, seed=seed) as cluster:
            cluster.skew(1, offset_ms=3_600_000)
            return [node.invoke("ambient") for node in cluster]

    first, other_seed = ambient(scenes, 1), ambient(scenes, 2)
    monkeypatch.setenv("PYTHONHASHSEED", "77")
    assert ambient(a_program(tmp_path, SCENES + "padding = [Peer(0) for _ in range(99)]", type="register"), 1) == first
    assert [node["now"][:16] for node in first] == ["2026-01-01 00:00", "2026-01-01 01:00"]
    assert len({value for node in first + other_seed for value in node["drawn"]}) == 20
    assert isinstance(time.time, BuiltinFunctionType) and socket.socket.__module__ == "socket"
    assert not hasattr(sys.modules.get("knhk_adapter_adapter"), "Scenes")


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("socket.socket(socket.AF_UNIX)", "adapter.py:3 opens a real socket"),
        ("import select; select.select([0], [], [])", "adapter.py:3 waits for a real file descriptor"),
        ("os.dup2(os.pipe()[1], 1)", "adapter.py:3 calls dup2 on a socket or a pipe"),
        ("subprocess.run(['true'])", "adapter.py:3 starts a subprocess"),
        ("await asyncio.create_subprocess_exec('true')", "adapter.py:3 starts a subprocess"),
        ("1 / 0", r"node 0 ended while starting: start raised ZeroDivisionError.*\(adapter.py:3\)"),
        (
            "await asyncio.Event().wait()",
            r"not ready after 30 s \(raise start_s.*\): start has not returned",
        ),
        ("return", "start returned None"),
    ],
)
def test_what_cannot_run_gets_one_line_with_its_place(tmp_path_factory, monkeypatch, line, said):
    monkeypatch.setattr(failed_start, "SEEDS_IN_PYTHON", 1)  # no other seed would start
    with pytest.raises(knhk.BadInput, match=said):
        run_alone(a_program(tmp_path_factory.getbasetemp(), starting_with(line)))


def test_native_randomness_shows_as_the_first_difference(tmp_path):
    real = "open('/proc/sys/kernel/random/uuid').read()"
    line = f"Actions.read = lambda self, key: sorted((v for k, v in self if k == key), key=lambda _: {real})"
    verdict = run_alone(a_program(tmp_path, starting_with(line))).verdict
    assert (
        verdict.validity == "unknown" and "differs at entry" in str(verdict) and "node 0 answers read" in str(verdict)
    )


ONE_LINE_PER_CONNECTION = """
import asyncio, os, time
async def start(node):
    lines = []
    async def serve(reader, writer):
        lines.append((await reader.readline()).decode())
        writer.close()
    await asyncio.start_server(serve, node.ip, 700)
    class Actions:
        async def send(self, key, value):
            reader, writer = await asyncio.open_connection(node.peers[0].ip, 700)
            writer.write(b"%d\\n" % value)
            await reader.read()
            writer.close()
        def lines(self, key):
            return lines
        def sync_s(self, key):
            with open(node.data / "file", "w") as file:
                begun = time.monotonic()
                for _ in range(10):
                    print("changed", file=file, flush=True)
                    os.fsync(file.fileno())
            return time.monotonic() - begun
    return Actions()
"""


def test_late_copies_of_a_closed_connection_do_not_reach_the_program(tmp_path):
    with cluster_of(a_program(tmp_path, ONE_LINE_PER_CONNECTION, type="register")) as cluster:
        cluster.link(late=0.7)
        for number in range(60):
            cluster[0].invoke("send", number)
        cluster.sleep(5)
        assert cluster[1].invoke("lines") == [f"{number}\n" for number in range(60)]


def test_a_sync_takes_the_time_that_the_campaign_allows(tmp_path):
    with cluster_of(a_program(tmp_path, ONE_LINE_PER_CONNECTION, type="register"), disk_sync_ms_max=100) as cluster:
        assert 0.2 < cluster[0].invoke("sync_s") < 1
