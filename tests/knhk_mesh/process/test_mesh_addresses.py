"""Nodes reach each other by any address of a name, and of a host.  All of it on real sockets."""

import asyncio
import socket
import subprocess
import sys
import time

import pytest
import uvloop

from harness.backends.local.ports import free_ports
from knhk_mesh import TransportError
from knhk_mesh.process import parts
from knhk_mesh.transport import MILLISECOND, TransportConfig
from knhk_mesh.transport.timers import Timer
from tests.embedded import SECRET, each_transport, real_nodes, run, running, until
from tests.further_cases import nightly
from tests.knhk_mesh.process.hosts import Hosts, exchange, many_loopback_addresses, needs_ipv6, node, silent
from tests.waiting import PATIENCE_S

pytestmark = real_nodes


@pytest.fixture
def hosts(monkeypatch):
    return Hosts(monkeypatch)


async def pair(home, transport, *, listen, seed, advertise=None):
    """The first node has these hosts, and the second dials it at `seed`."""
    port, other = free_ports(2)
    first = node(home / "a", transport, f"{listen}:{port}", advertise=f"{advertise or listen}:{port}")
    async with first, node(home / "b", transport, f"127.0.0.1:{other}", f"{seed}:{port}") as second:
        await exchange(first, second)


@each_transport
@needs_ipv6
@many_loopback_addresses
@pytest.mark.parametrize(
    ("listen", "advertise", "seed"),
    [
        ("127.0.0.1", "localhost", "localhost"),
        ("localhost", "127.0.0.1", "[::1]"),
        ("0.0.0.0", "127.0.0.2", "127.0.0.3"),
        ("[::]", "127.0.0.2", "[::1]"),
        ("partly-here", "127.0.0.1", "127.0.0.1"),
        *nightly(("[::1]", "[::1]", "[::1]"), ("0.0.0.0", "localhost", "localhost"), ("[::1]", "ipv4-first", "[::1]")),
    ],
)
def test_nodes_join_by_any_address_on_which_one_listens(tmp_path, hosts, transport, listen, advertise, seed):
    hosts["localhost"] = ["::1", "127.0.0.1", "127.0.0.1"]
    hosts["ipv4-first"] = ["127.0.0.1", "::1"]
    hosts["partly-here"] = ["2001:db8::1", "127.0.0.1"]  # it is only bound, and never dialled
    run(pair(tmp_path, transport, listen=listen, advertise=advertise, seed=seed))


@each_transport
@many_loopback_addresses
@pytest.mark.parametrize("dead", [1, *nightly(20)])
def test_addresses_that_never_answer_do_not_hide_the_last_one(tmp_path, hosts, transport, dead):
    port, other = free_ports(2)
    hosts["db"] = [*(f"127.0.1.{number + 1}" for number in range(dead)), "127.0.0.1"]

    async def program():
        first = node(tmp_path / "a", transport, f"127.0.0.1:{port}", advertise=f"db:{port}")
        async with first, node(tmp_path / "b", transport, f"127.0.0.1:{other}", f"db:{port}") as second:
            await exchange(first, second)

    sockets = [silent(transport, ip, port) for ip in hosts["db"][:-1]]
    try:
        run(program())
    finally:
        for one in sockets:
            one.close()


@pytest.mark.parametrize("transport", ["quic", *nightly("tcp")])
@many_loopback_addresses
def test_one_name_may_stand_for_all_nodes_and_for_a_stranger(tmp_path, hosts, transport):
    """Each member gets its own address first, and then that of a node of another mesh."""
    (port,) = free_ports(1)
    hosts["for-b"] = ["127.0.0.2", "127.0.0.1", "127.0.0.3"]
    hosts["for-c"] = ["127.0.0.3", "127.0.0.1", "127.0.0.2"]

    async def program():
        stranger = node(tmp_path / "a", transport, f"127.0.0.1:{port}", secret=None)
        b = node(tmp_path / "b", transport, f"127.0.0.2:{port}", f"for-b:{port}")
        c = node(tmp_path / "c", transport, f"127.0.0.3:{port}", f"for-c:{port}")
        async with running([stranger, b, c]):
            await exchange(b, c)

    run(program())


@each_transport
@many_loopback_addresses
def test_a_name_may_appear_late_and_change(tmp_path, hosts, transport):
    port, other = free_ports(2)

    async def program():
        async with node(tmp_path / "b", transport, f"127.0.0.1:{other}", f"db:{port}") as second:
            await until(lambda: hosts.lookups >= 2)
            for ip in ("127.0.0.2", "127.0.0.3"):
                hosts["db"] = [ip]
                async with node(tmp_path / "a", transport, f"{ip}:{port}", advertise=f"db:{port}") as first:
                    await exchange(first, second, name=ip)

    run(program())


@pytest.mark.parametrize("transport", ["quic", *nightly("tcp")])
def test_a_lookup_may_take_longer_than_an_attempt(tmp_path, hosts, monkeypatch, transport):
    impatient = TransportConfig(attempt_life_ns=500 * MILLISECOND, backoff_max_ns=100 * MILLISECOND)
    monkeypatch.setattr(parts, "transport_config", lambda config: impatient)
    hosts["db"], hosts.delay_s = ["127.0.0.1"], 0.7
    run(pair(tmp_path, transport, listen="127.0.0.1", advertise="db", seed="db"))


@each_transport
@many_loopback_addresses
def test_a_node_does_not_start_if_one_address_of_its_name_is_taken(tmp_path, hosts, transport):
    (port,) = free_ports(1)
    hosts["db"] = ["127.0.0.1", "127.0.0.2"]
    with silent(transport, "127.0.0.2", port), pytest.raises(TransportError, match="in use"):
        run(node(tmp_path, transport, f"db:{port}").start())
    silent(transport, "127.0.0.1", port).close()  # the first address is free again


@pytest.mark.parametrize("lacks", ["the option", "a source of its choice"])
def test_a_node_on_all_addresses_works_on_a_system_that_lacks(tmp_path, monkeypatch, lacks):
    def refuse(*arguments):
        raise OSError("not supported")

    monkeypatch.setattr(socket.socket, "setsockopt" if lacks == "the option" else "sendmsg", refuse)
    run(pair(tmp_path, "quic", listen="0.0.0.0", advertise="127.0.0.1", seed="127.0.0.1"))


SECOND_IPV6_ADDRESS = """
import asyncio, socket, sys
from knhk_mesh import Mesh

def connect_from_the_first_address(made, address, connect=socket.socket.connect):
    made.bind(("::1", 0))  # as on another host; by itself, the kernel would take the dialled address as the source
    connect(made, address)

async def program(home, secret):
    first = Mesh(listen="[::]:7001", advertise="[fd00::2]:7001", data=f"{home}/a", secret=secret)
    async with first, Mesh(listen="[::1]:7002", seeds=["[fd00::2]:7001"], data=f"{home}/b", secret=secret) as second:
        await second.write("s", "gset", "add", 1)
        await second.wait_until_replicated()
        assert await first.read("s", "gset") == [1]

socket.socket.connect = connect_from_the_first_address
asyncio.run(program(*sys.argv[1:]))
"""


@needs_ipv6
@pytest.mark.linux("for a network namespace")
def test_a_node_answers_from_the_second_ipv6_address_of_its_host(tmp_path, pytestconfig):
    apart = ["unshare", "--map-root-user", "--net", "sh", "-c"]
    addresses = "ip link set lo up && ip address add fd00::2/128 dev lo nodad"
    if subprocess.run([*apart, addresses], capture_output=True, check=False).returncode:
        pytest.skip("a network namespace needs root, or user namespaces, and the program ip")
    command = [*apart, f'{addresses} && exec "$@"', "sh", sys.executable, "-c", SECOND_IPV6_ADDRESS, tmp_path, SECRET]
    subprocess.run(command, cwd=pytestconfig.rootpath, check=True, timeout=PATIENCE_S)


# --- uvloop -------------------------------------------------------------------------------------


@each_transport
@many_loopback_addresses
def test_nodes_work_under_uvloop_also_after_a_peer_has_restarted(tmp_path, transport):
    port, other = free_ports(2)
    complaints = []

    async def program():
        asyncio.get_running_loop().set_exception_handler(lambda _, context: complaints.append(context))
        async with node(tmp_path / "b", transport, f"localhost:{other}", f"127.0.0.2:{port}") as second:
            for life in ("first", "second"):
                async with node(tmp_path / "a", transport, f"0.0.0.0:{port}", advertise=f"127.0.0.2:{port}") as first:
                    for _ in range(20):  # so much that QUIC paces its datagrams, with timers below a millisecond
                        await first.write(f"large {life}", "lwwregister", "write", "x" * 1000)
                    await exchange(first, second, name=life)

    uvloop.run(asyncio.wait_for(program(), PATIENCE_S))
    assert complaints == []


def test_a_short_timer_of_uvloop_does_not_spin():
    class Counting:
        def __init__(self):
            self.calls = 0

        def call_later(self, delay_s, callback):
            self.calls += 1
            return asyncio.get_running_loop().call_later(delay_s, callback)

    async def program():
        for _ in range(20):  # on a busy machine, the time of a single timer may have passed before its first call
            loop, fired, at = Counting(), asyncio.Event(), time.monotonic() + 0.0004
            Timer(loop, at, fired.set)
            await fired.wait()
            assert time.monotonic() >= at and loop.calls <= 4

    uvloop.run(program())
