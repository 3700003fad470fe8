"""`knhk_mesh.Mesh` as a program uses it: several nodes in one event loop, over real sockets on loopback."""

import asyncio
import enum
import logging
import shutil
import socket
import stat
import subprocess
import sys
import threading
from contextlib import closing

import psutil
import pytest
from hypothesis import given
from hypothesis import strategies as st

import knhk_mesh
from knhk_mesh import Mesh
from knhk_mesh.crdt import TYPES
from knhk_mesh.process.storage import Storage
from tests.embedded import SECRET, addresses, each_transport, lines, nodes, real_nodes, run, running, shows, until
from tests.further_cases import nightly
from tests.node_process import ROOT, Node
from tests.waiting import PATIENCE_S


def in_use():
    """All that a node could leave behind in the running loop and its process."""
    timers = [timer for timer in asyncio.get_running_loop()._scheduled if not timer.cancelled()]
    return asyncio.all_tasks(), set(threading.enumerate()), psutil.Process().num_fds(), timers


@real_nodes
@pytest.mark.smoke
@each_transport
def test_three_nodes_find_each_other_by_one_address(tmp_path, transport):
    async def program():
        async with running(nodes(tmp_path, 3, transport=transport)) as (first, second, third):
            await second.write("s", "gset", "add", 1)
            await third.write_batch([("s", "gset", "add", 2), ("f", "ewflag", "enable")])
            assert await shows(first, [1, 2]) and await shows(second, [1, 2])
            assert await second.read("f", "ewflag") is True
            await until(lambda: sum(peer.round_trips is not None for peer in second.peers()) == 2)
            assert [peer.id for peer in second.peers()] == sorted([first.id, third.id])
            for peer in second.peers():
                assert (peer.reputation, peer.byzantine) == (1, False) and peer.round_trips.min_ns > 0
            third.leave()
            await until(lambda: [peer.id for peer in second.peers()] == [first.id])
            with pytest.raises(knhk_mesh.Refused, match="has left"):
                await third.write("s", "gset", "add", 3)

    run(program())


@real_nodes
def test_a_node_whose_peers_have_gone_is_cut_off_logs_it_and_writes_on(tmp_path, caplog):
    async def program():
        first, second = nodes(tmp_path, 2)
        async with second:
            async with first:
                await second.wait_until("healthy")
                caplog.clear()
            await second.wait_until("partitioned")
            assert (second.partition().reachable, second.partition().required) == (1, 2)
            await second.write("s", "gset", "add", "alone")
            await until(lambda: [peer.live for peer in second.peers()] == [False])
            async with first:
                await second.wait_until("healthy")
                assert await shows(first, ["alone"])
        return lines(caplog, second)

    caplog.set_level(logging.INFO, "knhk_mesh")
    logged = run(program())
    assert logged[:2] == [("WARNING", "partition detected"), ("INFO", "partition healed")]
    assert any(words.startswith("recovered") for _, words in logged)
    assert not any(words == "read-only mode" for _, words in logged)


@real_nodes
def test_voters_certify_writes_and_refuse_them_without_a_quorum(tmp_path, caplog):
    async def served(call):
        """On a busy machine, a node may lose its quorum for a moment."""
        while True:
            try:
                return await call()
            except (knhk_mesh.NoQuorum, knhk_mesh.OutcomeUnknown):
                await asyncio.sleep(0.05)

    async def program():
        async with running(nodes(tmp_path, 5, voters=4, transport="tcp")) as (first, second, third, fourth, newcomer):
            written = await served(lambda: first.write("s", "gset", "add", 1, stable=True))
            assert len(written.certificate.votes) >= 3
            assert await served(lambda: fourth.read("s", "gset", quorum=True)) == [1]
            assert await shows(newcomer, [1])
            await first.wait_until("healthy")
            caplog.clear()
            await third.stop()
            await fourth.stop()
            await first.wait_until("partitioned")
            with pytest.raises(knhk_mesh.NoQuorum):
                await first.write("s", "gset", "add", 2, stable=True)
            with pytest.raises(knhk_mesh.NoQuorum):
                await first.read("s", "gset", quorum=True)
            await first.write("s", "gset", "add", 3)
            assert await shows(second, [1, 3])
            await third.start()
            await first.wait_until("healthy")
            return lines(caplog, first)

    caplog.set_level(logging.INFO, "knhk_mesh")
    logged = run(program())
    assert logged[:2] == [("WARNING", "partition detected"), ("WARNING", "read-only mode")]
    assert logged[-1] == ("INFO", "read-only mode")


@real_nodes
def test_a_stable_write_that_loses_its_quorum_has_an_unknown_outcome(tmp_path, monkeypatch):
    async def program():
        async with running(nodes(tmp_path, 2, voters=2, transport="tcp")) as (first, second):
            while True:
                await first.wait_until("healthy")
                writing = asyncio.create_task(first.write("s", "gset", "add", 1, stable=True))
                while not writing.done() and not await first.read("s", "gset"):
                    await asyncio.sleep(0.01)
                await second.stop()
                try:
                    await writing
                except knhk_mesh.NoQuorum:  # the machine is so busy that the node has taken itself for cut off
                    await second.start()
                except knhk_mesh.OutcomeUnknown:
                    return await first.read("s", "gset")

    monkeypatch.setattr("knhk_mesh.quorum.member.Member._proposed", lambda *_: [])
    assert run(program()) == [1]


@real_nodes
@each_transport
def test_a_node_with_another_secret_gets_nothing_and_gives_nothing(tmp_path, transport):
    async def program():
        seed, other = addresses(2)
        async with (
            Mesh(listen=seed, data=tmp_path / "a", secret=SECRET, transport=transport) as member,
            Mesh(listen=other, seeds=[seed], data=tmp_path / "b", secret=SECRET + "!", transport=transport) as stranger,
        ):
            await member.write("s", "gset", "add", "member")
            await stranger.write("s", "gset", "add", "stranger")
            await until(lambda: member._server.transport_counters().get("stranger", 0) >= 2)
            await stranger.wait_until("partitioned")
            assert member.peers() == stranger.peers() == []
            assert (await member.read("s", "gset"), await stranger.read("s", "gset")) == (["member"], ["stranger"])

    run(program())


@real_nodes
@pytest.mark.parametrize("transport", ["quic", *nightly("tcp")])
def test_a_seed_is_found_by_another_name_when_it_starts_late_and_with_a_new_key(tmp_path, transport):
    async def program():
        seed, other = addresses(2)
        seeds = [seed.replace("127.0.0.1", "127.1")]
        async with Mesh(listen=other, seeds=seeds, data=tmp_path / "b", transport=transport) as node:
            await node.write("s", "gset", "add", 1)
            await node.wait_until("partitioned")
            for _ in range(2):
                async with Mesh(listen=seed, seeds=seeds, data=tmp_path / "a", transport=transport) as first:
                    assert await shows(first, [1])
                shutil.rmtree(tmp_path / "a")
            assert len(node.peers()) == 2

    run(program())


@real_nodes
@each_transport
@pytest.mark.parametrize("turns", [1, 5, "connected", *nightly(2, 3, 4, *range(6, 12))])
def test_nothing_is_left_whenever_and_however_often_the_block_is_cancelled(tmp_path, transport, turns):
    async def use(meshes):
        async with running(meshes):
            await meshes[0].write("s", "gset", "add", 1)
            await shows(meshes[1], [1])
            connected.set()
            await shows(meshes[1], "never")

    connected = asyncio.Event()

    async def program():
        meshes = nodes(tmp_path, 2, transport=transport)
        before = in_use()
        task = asyncio.create_task(use(meshes))
        if turns == "connected":
            await connected.wait()
        else:
            for _ in range(turns):
                await asyncio.sleep(0)
        while not task.done():
            task.cancel()
            await asyncio.sleep(0)
        assert task.cancelled() and in_use() == before
        async with running(meshes):  # the ports and the journals are free
            await meshes[1].write("s", "gset", "add", 2)
        assert in_use() == before

    run(program())


@real_nodes
def test_a_program_gets_no_server_no_signal_handler_and_no_log_handler(tmp_path):
    program = """
import asyncio, logging, signal, sys
import knhk_mesh

def settings():
    loggers = [logging.root, *(logging.getLogger(name) for name in ("knhk_mesh", "quic", "opentelemetry", "asyncio"))]
    handlers = [signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)]
    return handlers, [(log.level, log.handlers[:], log.filters[:], log.propagate) for log in loggers]

async def main():
    before = settings()
    async with knhk_mesh.Mesh(listen=sys.argv[1], data=sys.argv[2]):
        print(settings() == before, "aiohttp" in sys.modules, "harness" in sys.modules)

asyncio.run(main())
"""
    command = [sys.executable, "-W", "error::ResourceWarning", "-c", program, *addresses(1), str(tmp_path)]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=PATIENCE_S)
    assert (done.stdout, done.stderr) == ("True False False\n", "")


def test_the_key_and_the_objects_are_kept(tmp_path):
    async def life(element):
        async with Mesh(listen=listen, data=tmp_path / "a" / "b") as mesh:
            await mesh.write("s", "gset", "add", element)
            return mesh.id, await mesh.read("s", "gset")

    (listen,) = addresses(1)
    own = knhk_mesh.node_id(tmp_path / "a" / "b")
    assert (run(life(1)), run(life(2))) == ((own, [1]), (own, [1, 2]))
    key = tmp_path / "a" / "b" / "node.key"
    assert stat.S_IMODE(key.stat().st_mode) == 0o600
    key.unlink()
    with pytest.raises(knhk_mesh.StorageError, match=r"node\.key: is missing"):
        Mesh(listen=listen, data=key.parent)
    assert [path.name for path in key.parent.iterdir()] == ["journal.sqlite"]


def test_a_watch_yields_only_changes_and_ends_with_the_node(tmp_path):
    async def program():
        seen = []

        async def watch():
            async for value in mesh.watch("s", "orset"):
                seen.append(list(value))
                value.clear()

        async with nodes(tmp_path, 1)[0] as mesh:
            watching = asyncio.create_task(watch())
            waiting = asyncio.create_task(mesh.wait_until("partitioned"))
            await until(lambda: seen)
            for name, action in [("s", "add"), ("other", "add"), ("s", "add"), ("s", "remove")]:
                await mesh.write(name, "orset", action, 1)
                await mesh.read("s", "orset")
            await until(lambda: len(seen) == 3)
        await watching
        with pytest.raises(knhk_mesh.NotRunning):
            await waiting
        return seen

    assert run(program()) == [[], [1], []]


def test_a_caller_that_polls_lets_other_tasks_run(tmp_path):
    async def program():
        async with nodes(tmp_path, 1)[0] as mesh:
            await mesh.write("s", "gset", "add", 1)
            other = asyncio.create_task(mesh.write("s", "gset", "add", 2))
            polled = [await mesh.read("s", "gset") for _ in range(3)]
            await other
            return polled[-1]

    assert run(program()) == [1, 2]


def test_a_node_that_does_not_run_refuses(tmp_path):
    async def refuses(mesh):
        for call in (mesh.write("s", "gset", "add", 1), mesh.read("s", "gset"), anext(mesh.watch("s", "gset"))):
            with pytest.raises(knhk_mesh.NotRunning):
                await call
        with pytest.raises(knhk_mesh.NotRunning):
            mesh.peers()

    async def program():
        (mesh,) = nodes(tmp_path, 1)
        await refuses(mesh)
        async with mesh:
            with pytest.raises(RuntimeError, match="already"):
                await mesh.start()
            assert await mesh.read("s", "gset") == []
        await refuses(mesh)
        await mesh.stop()

    run(program())


def test_a_failing_disk_ends_the_node_and_every_caller_learns_why(tmp_path, monkeypatch, caplog):
    def fail(self, records):
        raise knhk_mesh.StorageError("journal: cannot be written: disk full")

    async def program():
        (mesh,) = nodes(tmp_path, 1)
        before = in_use()
        await mesh.start()
        await mesh.write("s", "gset", "add", 1)
        watching = asyncio.create_task(shows(mesh, "never"))
        monkeypatch.setattr(Storage, "append", fail)
        with pytest.raises(knhk_mesh.OutcomeUnknown):
            await mesh.write("s", "gset", "add", 2)
        for call in (watching, mesh.read("s", "gset")):
            with pytest.raises(knhk_mesh.NotRunning, match="disk full"):
                await call
        with pytest.raises(knhk_mesh.StorageError, match="disk full"):
            await mesh.stop()
        assert lines(caplog, mesh) == [("ERROR", "has ended")] and in_use() == before

    run(program())


@each_transport
def test_a_start_that_fails_leaves_nothing(tmp_path, transport):
    async def program():
        listen, other = addresses(2)
        async with Mesh(listen=listen, data=tmp_path / "a", transport=transport):
            descriptors, threads = psutil.Process().num_fds(), threading.active_count()
            with pytest.raises(knhk_mesh.TransportError, match=listen):
                await Mesh(listen=listen, data=tmp_path / "b", transport=transport).start()
            assert (psutil.Process().num_fds(), threading.active_count()) == (descriptors, threads)
            with pytest.raises(knhk_mesh.StorageError, match="has it open"):
                await Mesh(listen=other, data=tmp_path / "a", transport=transport).start()

    run(program())


class Kind(enum.StrEnum):
    MAP = "ormap"


def test_the_node_keeps_its_own_copy_of_a_value(tmp_path):
    async def program():
        async with nodes(tmp_path, 1)[0] as mesh:
            update = ["ada", "lwwregister", "write", "here"]
            await mesh.write("users", Kind.MAP, "update", update)
            update[3] = "changed"
            return await mesh.read("users", Kind.MAP)

    assert run(program()) == {"ada:lwwregister": "here"}


ENDLESS = []
ENDLESS.append(ENDLESS)
WORDS = sorted({*TYPES, *(action for kind in TYPES.values() for action in kind.ACTIONS)})
ODD = [None, True, 1, 0, -1, 2**64, 1.5, b"x", "", "\ud800", "x" * 2000, {}, {1}, object(), Kind.MAP]
VALUES = st.recursive(st.sampled_from([*WORDS, *ODD]), lambda inner: st.lists(inner, max_size=4), max_leaves=6)
ACTIONS = st.sampled_from([(name, action) for name, kind in TYPES.items() for action in kind.ACTIONS])
UPDATES = st.builds(lambda key, action, value: [key, *action, value], st.sampled_from(["k", *ODD]), ACTIONS, VALUES)


@pytest.fixture(scope="module")
def lone(tmp_path_factory):
    with asyncio.Runner() as runner:
        (mesh,) = nodes(tmp_path_factory.mktemp("lone"), 1)
        runner.run(mesh.start())
        yield runner, mesh
        runner.run(mesh.stop())


@given(st.sampled_from(["o"] * 20 + ODD), ACTIONS | st.tuples(VALUES, VALUES), VALUES | UPDATES)
def test_any_write_is_done_or_invalid_and_never_ends_the_node(lone, name, action, value):
    runner, mesh = lone
    try:
        written = runner.run(mesh.write(name, *action, value))
    except knhk_mesh.InvalidRequest:
        assert mesh.peers() == []
    else:
        assert written.commit in runner.run(mesh.read_versioned(name, action[0])).visible


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda mesh: mesh.write("s", "set", "add", 1), "unknown type"),
        (lambda mesh: mesh.write("s", "gset", "add"), "got NoneType"),
        (lambda mesh: mesh.write("\ud800", "gset", "add", 1), "surrogate"),
        (lambda mesh: mesh.write("m", "ormap", "update", ENDLESS), "nested too deeply"),
        (lambda mesh: mesh.write("s", "gset", "add", 1, stable=True), "no roster"),
        (lambda mesh: mesh.write_batch([]), "at least one"),
        (lambda mesh: mesh.write_batch([("s", "gset", "add", 1), ("s", "gset")]), r"operations\[1\]"),
        (lambda mesh: mesh.read([], "gset"), "strings"),
        (lambda mesh: mesh.read("s", "gset", quorum=True), "no roster"),
        (lambda mesh: anext(mesh.watch("s", "set")), "unknown type"),
        (lambda mesh: mesh.wait_until("well"), "healthy, partitioned"),
    ],
)
def test_an_invalid_request_says_why_and_writes_nothing(lone, call, message):
    async def program():
        with pytest.raises(knhk_mesh.InvalidRequest, match=message):
            await call(mesh)
        return await mesh.read("s", "gset")

    runner, mesh = lone
    assert runner.run(program()) == []


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"listen": 7001}, "listen: is a string"),
        ({"listen": "127.0.0.1"}, "listen: 127.0.0.1 has no port"),
        ({"listen": "127.0.0.1:0"}, "listen: 127.0.0.1:0 has no port of 1"),
        ({"listen": "node1:7001"}, "secret: is needed"),
        ({"listen": "0.0.0.0:7001", "advertise": "127.0.0.1:7001"}, "secret: is needed"),
        ({"listen": "0.0.0.0:7001", "secret": SECRET}, "advertise: peers cannot dial"),
        ({"secret": "short"}, "secret: is a random string"),
        ({"secret": ""}, "secret: is a random string"),
        ({"seeds": "127.0.0.1:7002"}, "seeds: is a list"),
        ({"seeds": [("127.0.0.1", 7002)]}, r"seeds\[0\]: is a string"),
        ({"seeds": ["127.0.0.1:7002,127.0.0.1:7003"]}, r"seeds\[0\]: is one address"),
        ({"data": None}, "data: is the path"),
        ({"transport": "udp"}, "transport: "),
        ({"voters": ["node1"]}, r"voters\[0\]: "),
        ({"voters": ["ab" * 32] * 2}, "named twice"),
        ({"voters": ["ab" * 32]}, "do not name this node"),
        ({"strategy": "far"}, "strategy is one of random, nearest"),
        ({"strategy": "region"}, "region: is needed"),
        ({"fanout": "5"}, "fanout: is an integer"),
        ({"fanout": 0}, "fanout is at least 1"),
        ({"region": 1}, "region: is a string"),
        ({"gate_local_writes": True}, "gate_local_writes: needs voters"),
        ({"telemetry": "localhost:4318"}, "telemetry: is the URL of a collector"),
    ],
)
def test_a_wrong_argument_is_named(tmp_path, arguments, message):
    with pytest.raises(knhk_mesh.ConfigError, match=message):
        Mesh(**{"listen": "127.0.0.1:7001", "data": tmp_path} | arguments)


def test_a_configuration_file_needs_no_token_and_opens_no_control_port(tmp_path):
    async def program():
        async with Mesh.from_file(node.config) as mesh:
            await mesh.write("s", "gset", "add", 1)
            with closing(socket.socket()) as client:
                assert client.connect_ex(("127.0.0.1", node.port)) != 0
            return mesh.id

    node = Node(tmp_path)
    (tmp_path / "node.token").unlink()
    assert run(program()) == node.agent
    kept = [line for line in node.config.read_text().splitlines() if not line.startswith(("token", "control"))]
    node.config.write_text("\n".join(kept))
    assert run(program()) == node.agent
    code, message = node.run()
    assert code == 64 and "control: is missing" in message


def test_every_public_name_exists():
    assert all(getattr(knhk_mesh, name).__module__.startswith("knhk_mesh.") for name in knhk_mesh.__all__)
    assert not hasattr(knhk_mesh, "Node")
