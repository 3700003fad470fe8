"""Carries out `client-toxic` on real nodes, in the process of the switch.

A connection within a node passes no link.  So while a toxic is in force, a packet filter drops the node's TCP segments
to itself.  The switch reads them from the loopback device, and sends them again with a mark that the filter lets pass.
Unlike a proxy, this needs no port numbers, hits connections that are open already, and costs nothing between faults.

A reply that exceeds TCP's window takes a latency several times, as on a slow network.
"""

from __future__ import annotations

import sched
import socket
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial

import psutil

from faults.client_toxics import ClientSegment, ClientToxics
from faults.fault import Proof
from faults.kinds.client_toxic import ClientToxic
from faults.kinds.toxic import Stream
from faults.switch.datagrams import IP
from faults.switch.ports import BUFFER_BYTES, ETH_P_IP, SO_RCVBUFFORCE, Port, inside
from faults.switch.segments import RST, SYN, Segment, data_segment, header_of, reset_frame, with_checksum
from faults.switch.tcp_table import dialled_by

TABLE = "knhk_client_toxics"
PASSED_TTL = 201
"""The mark of a packet that the switch has sent.  Both the filter and the reader can see it."""
FRAME_BYTES_MAX = 66_000
BATCH = 256
_TTL = IP + 8
LOCALHOST = "127.0.0.1"


class _Loopback:
    """The diverted loopback device of one node.  `clients` is the process above its clients.  Raises OSError."""

    def __init__(self, port: Port, clients: int) -> None:
        self.faults: set[str] = set()
        self._port = port
        self._clients = clients
        self._dialled: dict[tuple[int, int], bool] = {}
        with inside(port.namespace):
            entries = psutil.net_if_addrs()["eth0"]
            self._sender = socket.socket(socket.AF_INET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_RAW)
            self.reader = socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK)
            self.reader.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BUFFER_BYTES)
            with suppress(PermissionError):  # only root may exceed net.core.rmem_max
                self.reader.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, BUFFER_BYTES)
            addresses = [LOCALHOST, *(entry.address for entry in entries if entry.family == socket.AF_INET)]
            port.nft(_rules(addresses))
            self.reader.bind(("lo", ETH_P_IP))  # only now, or data that has passed would count as hit
        self._addresses = set(map(socket.inet_aton, addresses))

    def was_dropped(self, frame: bytes) -> bool:
        """The same question as in `_rules`."""
        header = header_of(frame)
        if header is None or header.flags & (SYN | RST) or frame[_TTL] == PASSED_TTL:
            return False
        return header.ends.source == header.ends.target and header.ends.target in self._addresses

    def stream_of(self, segment: Segment) -> Stream | None:
        """Return None unless a client has dialled the segment's connection."""
        forth = segment.source_port, segment.target_port
        back = segment.target_port, segment.source_port
        if forth not in self._dialled:
            dialled = dialled_by(self._processes())
            self._dialled |= {forth: forth in dialled, back: back in dialled}
        if self._dialled[forth]:
            return "upstream"
        return "downstream" if self._dialled[back] else None

    def _processes(self) -> list[int]:
        try:
            return [child.pid for child in psutil.Process(self._clients).children(recursive=True)]
        except psutil.Error:
            return []

    def send(self, frame: bytes) -> None:
        """The loopback device leaves TCP's checksum unfinished.  The kernel fills in that of IP."""
        marked = bytearray(with_checksum(frame))
        marked[_TTL] = PASSED_TTL
        target = socket.inet_ntoa(frame[IP + 16 : IP + 20])
        with suppress(OSError):  # TCP repeats a lost segment
            self._sender.sendto(marked[IP:], (target, 0))

    def reset(self, segment: Segment) -> None:
        self.send(reset_frame(segment, bytes(6)))
        self.send(reset_frame(segment.turned(), bytes(6)))

    def remove_filter(self) -> None:
        self._port.nft(f"delete table ip {TABLE}\n")

    def close(self) -> None:
        self.reader.close()
        self._sender.close()


def _rules(addresses: Sequence[str]) -> str:
    """A connection between two different addresses is left alone, because it may lead to a proxy of ours."""
    lines = [f"table ip {TABLE}", f"chain ip {TABLE} divert {{ type filter hook prerouting priority -300; }}"]
    for address in addresses:
        within_node = f"iifname lo ip saddr {address} ip daddr {address}"
        lines.append(f"rule ip {TABLE} divert {within_node} ip ttl != {PASSED_TTL} tcp flags & (syn|rst) == 0 drop")
    return "".join(f"add {line}\n" for line in lines)


class LoopbackToxics:
    """The toxics of all nodes.  The windows of TCP limit how much data waits here."""

    def __init__(self, ports: Mapping[int, Port], seed: int) -> None:
        self._ports = ports
        self._toxics = ClientToxics(seed)
        self._loopbacks: dict[int, _Loopback] = {}
        self._timers = sched.scheduler()

    def begin(self, name: str, fault: ClientToxic, clients: Mapping[int, int]) -> None:
        """`clients` has the process of each of the fault's nodes that has clients."""
        self._toxics.apply(name, fault)
        for node, process in clients.items():
            if node not in self._loopbacks:
                self._loopbacks[node] = _Loopback(self._ports[node], process)
            self._loopbacks[node].faults.add(name)

    def end(self, name: str) -> Proof:
        proof = self._toxics.lift(name)
        self._timers.run(blocking=False)
        for node, loopback in list(self._loopbacks.items()):
            loopback.faults.discard(name)
            if not loopback.faults:
                loopback.remove_filter()
                self._read(node)
                self._loopbacks.pop(node).close()
        return proof

    def readers(self) -> dict[int, Callable[[], None]]:
        return {loopback.reader.fileno(): partial(self._read, node) for node, loopback in self._loopbacks.items()}

    def run_timers(self, wait_s: float | None) -> float | None:
        """Do what is due.  Return how long the switch may sleep, which is at most `wait_s`."""
        if not self._loopbacks:
            return wait_s
        waits = (wait_s, self._timers.run(blocking=False))
        return min((wait for wait in waits if wait is not None), default=None)

    def _read(self, node: int) -> None:
        loopback = self._loopbacks[node]
        for _ in range(BATCH):
            try:
                frame = loopback.reader.recv(FRAME_BYTES_MAX)
            except OSError:
                return
            if loopback.was_dropped(frame):
                self._take(node, frame)

    def _take(self, node: int, frame: bytes) -> None:
        loopback = self._loopbacks[node]
        data = data_segment(frame)
        stream = loopback.stream_of(data) if data else None
        if data is None or stream is None:
            loopback.send(frame)
            return
        segment = ClientSegment(
            node=node,
            connection=(node, data.source_port, data.target_port),
            stream=stream,
            deliver=partial(loopback.send, frame),
            reset=partial(loopback.reset, data),
            later=lambda delay_ns, action: self._timers.enter(delay_ns / 1e9, 0, action),
        )
        self._toxics.take(segment)
