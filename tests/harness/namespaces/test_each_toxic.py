"""What each toxic does to a connection through the real Toxiproxy.  docs/reference/connection-faults.md says the same.

Times are only checked from below, because a busy machine makes everything later.
"""

import socket
import time
from contextlib import ExitStack, suppress
from itertools import permutations
from random import Random
from select import select

import pytest

from faults.toxiproxy import find_server
from harness.backends.namespaces import proxy_adapter
from tests.faults.relays import needs_toxiproxy, real_server
from tests.waiting import PATIENCE_S

pytestmark = needs_toxiproxy
HOUR_MS = 3_600_000
SLOW = {"latency": {"latency": 50}, "bandwidth": {"rate": 1}, "slicer": {"average_size": 100, "delay": 100_000}}


class Link:
    """One proxy in front of a listening socket.  Each toxic is named like its type, and acts on the caller's data."""

    def __init__(self, stack):
        self._stack = stack
        server = stack.enter_context(real_server(find_server()))
        self.client = proxy_adapter.Client(None, (server.host, server.port))
        self._listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        self._listener.settimeout(PATIENCE_S)
        proxy = self.client.create("link", "127.0.0.1:0", f"127.0.0.1:{self._listener.getsockname()[1]}")
        self._port = int(proxy["listen"].rpartition(":")[2])

    def connect(self):
        """Return both ends, when the proxy carries data between them."""
        caller = self._stack.enter_context(socket.create_connection(("127.0.0.1", self._port), PATIENCE_S))
        peer = self._stack.enter_context(self._listener.accept()[0])
        peer.settimeout(PATIENCE_S)
        peer.sendall(b"!")
        assert caller.recv(1) == b"!"
        return caller, peer

    def add(self, type, **attributes):
        self.client.add("link", type, type, "upstream", attributes)

    def lift(self, type):
        self.client.discard("link", type)


@pytest.fixture
def link(request, monkeypatch):
    monkeypatch.setattr(proxy_adapter, "CHANGE_SECONDS", getattr(request, "param", PATIENCE_S))
    with ExitStack() as stack:
        yield Link(stack)


def read(connection, size=-1):
    with connection.makefile("rb") as stream:
        return stream.read(size)


def is_silent(connection, seconds=0.1):
    return not select([connection], [], [], seconds)[0]


@pytest.mark.parametrize(("type", "least_s"), [("latency", 0.05), ("bandwidth", 0.3), ("slicer", 0.3)])
def test_a_slow_toxic_delivers_all_data_late(link, type, least_s):
    caller, peer = link.connect()
    link.add(type, **SLOW[type])
    data, begun = Random(0).randbytes(400), time.monotonic()
    caller.sendall(data)
    assert read(peer, len(data)) == data
    assert time.monotonic() - begun >= least_s


def test_a_slicer_delivers_pieces_and_the_rest_at_its_end(link):
    caller, peer = link.connect()
    link.add("slicer", average_size=4, delay=1_000_000_000)
    caller.sendall(b"abcdefgh")
    assert peer.recv(100) == b"abcd"
    link.lift("slicer")
    assert peer.recv(100) == b"efgh"


def test_slow_close_delays_only_the_close(link):
    caller, peer = link.connect()
    link.add("slow_close", delay=HOUR_MS)
    caller.sendall(b"x")
    caller.close()
    assert peer.recv(1) == b"x" and is_silent(peer)
    link.lift("slow_close")
    assert read(peer) == b""


@pytest.mark.parametrize("earlier", ["timeout", "latency"])
def test_a_toxic_may_end_while_a_later_one_delays_a_close(link, earlier):
    caller, peer = link.connect()
    link.add(earlier)
    link.add("slow_close", delay=HOUR_MS)
    caller.close()
    assert is_silent(peer)
    link.lift(earlier)
    link.lift("slow_close")
    link.add("limit_data", bytes=3)
    assert read(peer) == b""
    caller, peer = link.connect()
    caller.sendall(b"abcdef")
    assert read(peer) == b"abc"


def test_limit_data_counts_from_its_start_for_each_connection(link):
    old_caller, old_peer = link.connect()
    old_caller.sendall(b"before")
    assert read(old_peer, 6) == b"before"
    link.add("limit_data", bytes=3)
    for caller, peer in ((old_caller, old_peer), link.connect()):
        caller.sendall(b"abcdef")
        assert read(peer) == b"abc"


def test_a_timeout_of_zero_drops_the_data_and_closes_at_its_end(link):
    caller, peer = link.connect()
    link.add("timeout")
    caller.sendall(b"x")
    assert is_silent(peer, 0.5)
    link.lift("timeout")
    assert read(peer) == b""


def test_a_timeout_closes_only_a_connection_that_is_idle_for_so_long(link):
    (busy_caller, busy_peer), (_, idle_peer) = link.connect(), link.connect()
    link.add("timeout", timeout=2000)
    while is_silent(idle_peer):
        busy_caller.sendall(b"x")
    assert read(idle_peer) == b"" and is_silent(busy_peer)


def test_reset_peer_waits_for_data_and_resets_only_a_new_connection(link):
    old_caller, old_peer = link.connect()
    link.add("reset_peer")
    new_caller, new_peer = link.connect()
    assert is_silent(old_peer) and is_silent(new_peer)
    old_caller.sendall(b"x")
    new_caller.sendall(b"x")
    assert read(old_peer) == b""
    with pytest.raises(ConnectionResetError):
        read(new_peer)


def test_a_caller_that_half_closes_gets_no_reply_even_without_a_toxic(link):
    caller, peer = link.connect()
    caller.shutdown(socket.SHUT_WR)
    assert read(peer) == b""
    peer.sendall(b"reply")
    assert read(caller) == b""


@pytest.mark.parametrize("begin", list(permutations(SLOW)), ids="-".join)
def test_toxics_with_a_backlog_end_in_any_order_and_the_stream_stays_whole(link, begin):
    for end in permutations(SLOW):
        caller, peer = link.connect()
        data = Random(0).randbytes(60_000)  # it would take a minute
        for type in begin:
            link.add(type, **SLOW[type])
        caller.sendall(data)
        for lifted, type in enumerate(end, 1):
            link.lift(type)
            in_force = {name for name, toxic in link.client.toxics("link").items() if toxic.toxicity == 1}
            assert in_force == set(end[lifted:])
        assert read(peer, len(data)) == data


@pytest.mark.parametrize("link", [1.0], indirect=True)
def test_a_change_that_hangs_closes_the_connections_and_keeps_the_other_toxics(link):
    link.add("reset_peer", timeout=HOUR_MS)
    link.add("limit_data", bytes=3)
    caller, peer = link.connect()
    caller.sendall(b"x")
    assert is_silent(peer, 0.5)
    link.lift("reset_peer")
    with suppress(ConnectionResetError):
        assert read(peer) == b""
    caller, peer = link.connect()
    caller.sendall(b"abcdef")
    assert read(peer) == b"abc"
