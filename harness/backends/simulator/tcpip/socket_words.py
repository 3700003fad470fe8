"""Names a simulated socket for a person: its port, its peer, and what is stuck in it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from checkers.words import counted, duration
from harness.backends.simulator.tcpip.addresses import Address, is_loopback
from harness.backends.simulator.tcpip.endpoint import Endpoint
from harness.backends.simulator.tcpip.inet import InetEndpoint
from harness.backends.simulator.tcpip.streams import StreamEndpoint
from harness.backends.simulator.tcpip.tcp import Connection
from harness.subjects.adapter.adapter import Host

USUAL_ACK_NS = 200_000_000


def socket_words(endpoints: Iterable[Endpoint], nodes: Sequence[Host]) -> list[str]:
    """Return words such as "TCP from port 40312 to node 1 port 2380".  A connection in trouble comes first."""
    troubled, others = [], []
    for endpoint in endpoints:
        if not isinstance(endpoint, InetEndpoint):
            others.append("a pipe")
        elif not isinstance(endpoint, StreamEndpoint):
            others.append(f"UDP port {endpoint.address[1]}")
        elif endpoint.connection is None:
            others.append(f"TCP port {endpoint.address[1]}{', listening' if endpoint.listening else ''}")
        else:
            connection = endpoint.connection
            words = f"TCP from port {connection.port} to {_peer_words(connection.peer, nodes)}"
            if troubles := _troubles(connection):
                troubled.append(f"{words} ({', '.join(troubles)})")
            else:
                others.append(words)
    return troubled + others


def _peer_words(peer: Address, nodes: Sequence[Host]) -> str:
    ip, port = peer
    if is_loopback(ip):
        return f"localhost port {port}"
    name = next((f"node {node.number}" for node in nodes if node.ip == ip), ip)
    return f"{name} port {port}"


def _troubles(connection: Connection) -> list[str]:
    troubles = []
    if connection.error:
        troubles.append("broken")
    elif connection.fin_received:
        troubles.append("closed by the peer")
    elif not connection.established:
        troubles.append("connecting")
    elif (waited_ns := connection.unacknowledged_ns()) > USUAL_ACK_NS:
        troubles.append(f"no acknowledgement for {duration(waited_ns / 1e9)}")
    if connection.received:
        troubles.append(f"{counted(len(connection.received), 'byte')} unread")
    return troubles
