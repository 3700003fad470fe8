"""Faults of a mesh's links that overlap on the real Toxiproxy."""

import socket
from select import select

import pytest

from faults.kinds.cut import Cut
from faults.kinds.link import Link
from faults.toxiproxy import find_server
from harness.backends.real.relay_toxics import LinkFaults
from tests.faults.relays import needs_toxiproxy, real_server
from tests.waiting import PATIENCE_S

LINKS = ((0, 1),)
FROM_NODE_0 = [("0-1", "upstream")]


@needs_toxiproxy
@pytest.mark.parametrize("fault", [Cut(links=LINKS), Link(links=LINKS, latency_ms=10.0)], ids=["cut", "latency"])
def test_a_fault_may_end_during_a_power_loss(fault):
    with real_server(find_server()) as server, socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(PATIENCE_S)
        proxy = server.create("0-1", "127.0.0.1:0", f"127.0.0.1:{listener.getsockname()[1]}")
        address = ("127.0.0.1", int(proxy["listen"].rpartition(":")[2]))
        links = LinkFaults(server, "tcp")
        with socket.create_connection(address, PATIENCE_S) as node, listener.accept()[0] as peer:
            peer.settimeout(PATIENCE_S)
            node.sendall(b"!")
            assert peer.recv(1) == b"!"

            links.apply("first", fault)
            links.hold_closes(FROM_NODE_0)
            node.close()
            assert not select([peer], [], [], 0.1)[0]
            links.lift("first", fault)
            links.release_closes(FROM_NODE_0)
            links.apply("next", fault)

            assert peer.recv(1) == b""
            assert all(name.startswith("next") for name in server.toxics("0-1"))
