"""The network stack of one node: its addresses and ports, and the way of each frame to its socket.

A frame to another node goes through the simulator's network, where faults act on it.  A frame to the node itself is
only an event a moment later.  Both arrive in `Stack.receive`, which looks for their socket:

- A datagram goes to the socket on its port that fits best, or to all of them if it is a multicast or a broadcast.
- A segment goes to its connection.  A SYN without one goes to a listener, which makes one.
- Any other frame is refused as by a kernel: see `frames.refusal_of`.

The stack of a `supervised` node, whose programs are real processes, follows Linux further.  A frame to the node itself
takes no time and is never split, and a connection keeps its port after its socket is closed.
"""

from __future__ import annotations

import errno
import re
import socket
from collections import Counter, deque
from collections.abc import Callable
from dataclasses import dataclass, field
from itertools import count
from random import Random
from typing import Protocol

from faults.client_toxics import ClientToxics
from faults.resets import EPHEMERAL, Resets
from harness.backends.dns.service import Move, NameService
from harness.backends.dns.settings import RESOLVER
from harness.backends.simulator.storm import KIB_BITS
from harness.backends.simulator.tcpip.addresses import (
    ANY,
    ANY6,
    BROADCAST,
    LOOPBACK,
    SUBNETS,
    Address,
    is_for_all,
    is_group,
    is_loopback,
    resolve,
)
from harness.backends.simulator.tcpip.client_segments import toxics_take
from harness.backends.simulator.tcpip.endpoint import Endpoint, os_error
from harness.backends.simulator.tcpip.frames import (
    ACK,
    CONNECTED,
    DATA,
    DATAGRAM,
    DATAGRAMS,
    KINDS,
    RESET,
    SEGMENT,
    SYN,
    SYN_ACK,
    TO_ALL,
    UDP,
    UNREACHABLE,
    payload_of,
    refusal_of,
    resets_for,
)
from harness.backends.simulator.tcpip.middlebox import MiddleboxFormat
from harness.backends.simulator.tcpip.payloads import is_size, payload_label
from harness.backends.simulator.tcpip.ports import Bound, Ports, PortUse, receiver
from harness.backends.simulator.tcpip.tcp import FIN_WAIT_NS, NEVER, SEGMENT_BYTES, Connection, ConnectionKey, Timers
from harness.subjects.adapter.adapter import Host

_UDP_BYTES = UDP.size
LOOPBACK_NS = 20_000
REFUSAL_NS = 1_000_000
"""The time in which an address that its node has left refuses a segment."""
ALL_HOSTS = "224.0.0.1"
FIRST_DESCRIPTOR = 1 << 20
"""Above those of real files."""


@dataclass
class Lan(MiddleboxFormat):
    """What the stacks of one run share."""

    targets: list[Address] = field(default_factory=list)
    """The multicast and broadcast addresses in use.  An index keeps the header of all datagrams equally long."""
    resets: Resets = field(default_factory=Resets)
    client_toxics: ClientToxics = field(default_factory=ClientToxics)
    dns: NameService | None = None

    @staticmethod
    def connection_of(frame: bytes) -> int | None:
        """Return the id of the connection, if the frame is a segment with data, or a reset."""
        if len(frame) < SEGMENT.size:
            return None
        kind, _, _, connection, _, _ = SEGMENT.unpack_from(frame)
        return connection if kind in (DATA, RESET) else None

    def resets_in_place_of(self, now: int, link: tuple[int, int], frame: bytes) -> tuple[bytes, bytes] | None:
        """If a fault hits this arriving frame, return the reset for its receiver, and that for its sender."""
        if frame[0] != DATA or len(frame) <= SEGMENT.size:
            return None
        _, source_port, target_port = UDP.unpack_from(frame)  # a segment begins like a datagram
        return resets_for(frame) if self.resets.hits(now, link, source_port, target_port) else None


class Node(Timers, Protocol):
    """All that a stack needs of its node: the `Timers`, and these."""

    place: Host
    entropy: Random
    """The source of ephemeral ports and of the ids of connections."""

    def send(self, agent: bytes, frame: bytes) -> None:
        """Put a frame on the link to another node."""


class Receiver(Bound, Protocol):
    open_to_peers: bool
    """Whether it takes each datagram that another node sends to this node's address."""

    def arrive(self, data: bytes, source: Address) -> None: ...
    def reserve(self, size: int) -> bool: ...
    def refused(self) -> None: ...


class Listener(Bound, Protocol):
    def is_full(self) -> bool: ...
    def expect(self, connection: Connection) -> None: ...


class SocketTap(Protocol):
    """Gets what the node's program sends, in place of its sockets."""

    def datagram(self, ip: str, data: bytes, send: Callable[[bytes], None]) -> None: ...
    def write(self, connection: Connection, data: bytes) -> None: ...


class Stack:
    """`agents` has the id of each peer, by its address.  `sockets` has the endpoint of each open descriptor.

    `accepted` has the connections whose SYN must not be taken again.  It may outlive the stack.
    """

    def __init__(
        self, node: Node, lan: Lan, agents: dict[str, bytes], accepted: set[ConnectionKey], *, supervised: bool = False
    ) -> None:
        self.node = node
        self.supervised = supervised
        self.tap: SocketTap | None = None
        self.before_look_up: Callable[[str], None] | None = None
        """Gets each name of a node that `resolve` is asked for.  It may take time, and raise an error."""
        self.start_resolver: Callable[[], None] | None = None
        """Called before the first query.  Until then, the port of DNS is free for the program."""
        self.name_service = lan.dns
        self.ip = node.place.ip
        self._retired = lan.dns.retired if lan.dns else set()
        self.accepted = accepted
        self._lan = lan
        self._targets = lan.targets
        self.agents = {ip: agent for ip, agent in agents.items() if ip != self.ip}
        frame_bytes_max = node.place.frame_bytes_max or 1 << 16
        self.segment_bytes = min(SEGMENT_BYTES, frame_bytes_max - SEGMENT.size)
        self.descriptors = count(FIRST_DESCRIPTOR)
        self.sockets: dict[int, Endpoint] = {}
        self.udp: Ports[Receiver] = Ports()
        self.tcp: Ports[Listener] = Ports()
        self.connections: dict[ConnectionKey, Connection] = {}
        self.groups = Counter({(ALL_HOSTS, False): 1, (ALL_HOSTS, True): 1})
        """How many sockets have joined each multicast group: on the network (False), and on the loopback device."""
        self._names = {name: host.ip for host in node.place.nodes for name in (host.name, host.ip)}
        self._names |= {"": ANY, "localhost": LOOPBACK, "<broadcast>": BROADCAST}
        self._ports = count(node.entropy.randrange(len(EPHEMERAL)))
        self._probes_at = NEVER
        self._looped: deque[tuple[str, bytes, str]] = deque()  # the arguments of `receive`
        self._time_waits: dict[PortUse, int] = {}  # with their ends

    def open(self, endpoint: Endpoint) -> int:
        """Return a new descriptor for the endpoint."""
        descriptor = next(self.descriptors)
        self.sockets[descriptor] = endpoint
        endpoint.descriptors += 1
        return descriptor

    def close(self, descriptor: int) -> None:
        if endpoint := self.sockets.pop(descriptor, None):
            endpoint.release()

    def resolve(self, name: str, family: int = socket.AF_INET) -> str:
        if name not in self._names:
            name = self._as_known(name)
        is_known_name = self._names.get(name, name) != name
        if is_known_name and self.before_look_up is not None:
            self.before_look_up(name)
        return resolve(self._names, name, family)

    def _as_known(self, name: str) -> str:
        """Return a node's name as it is spelled here.  DNS ignores the case, and a last dot."""
        wanted = name.lower().removesuffix(".")
        return next((known for known in self._names if wanted and known.lower() == wanted), name)

    def follow(self, move: Move) -> None:
        """This node or a peer has a new address."""
        if move.old == self.ip:
            self.ip = move.new
        else:
            self.agents[move.new] = self.agents.pop(move.old)
        self._names.pop(move.old, None)
        self._names |= {name: move.new for name, ip in self._names.items() if ip == move.old}

    def has_late_look_ups(self) -> bool:
        return self._lan.dns is not None and self._lan.dns.may_delay(self.node.place.number)

    def is_own(self, ip: str) -> bool:
        return ip in (self.ip, ANY, ANY6) or is_loopback(ip)

    def is_instant(self, ip: str) -> bool:
        """Whether frames to this address take no time."""
        return self.supervised and self.is_own(ip)

    def enter_time_wait(self, connection: Connection) -> None:
        if self.supervised:
            self._time_waits[_port_use(connection)] = self.node.now + FIN_WAIT_NS

    def has_connection_against(self, new: Bound) -> bool:
        """Whether a connection keeps this TCP socket from its address."""
        if not self.supervised:
            return False
        self._time_waits = {use: end for use, end in self._time_waits.items() if end > self.node.now}
        uses = [_port_use(connection) for connection in self.connections.values() if connection.holds_port()]
        return any(use.excludes(new) for use in (*uses, *self._time_waits))

    def forget_orphans(self) -> None:
        """After a power loss, nothing is left of the connections that only the kernel knew.  No peer learns of it."""
        for connection in list(self.connections.values()):
            if connection.is_orphan():
                connection.vanish()
        self._time_waits.clear()

    def free_port(self) -> int:
        for _ in EPHEMERAL:
            port = EPHEMERAL[next(self._ports) % len(EPHEMERAL)]
            if port not in self.udp and port not in self.tcp:
                return port
        raise os_error(errno.EADDRNOTAVAIL)

    def check_route(self, ip: str) -> None:
        if ip == RESOLVER and self.start_resolver is not None:
            start, self.start_resolver = self.start_resolver, None
            start()
        is_on_network = ip.startswith(SUBNETS) or ip in self.agents or ip in self._retired
        if not (is_on_network or self.is_own(ip) or is_for_all(ip)):
            raise os_error(errno.ENETUNREACH)

    def send(self, ip: str, frame: bytes, source: str) -> None:
        """`source` matters only within this node, which has one address for the others."""
        node = self.node
        if ip in self.agents:
            node.send(self.agents[ip], frame)
        elif self.is_own(ip):
            if self.supervised:  # it is no storm to move much data within a node, and each call takes its time anyway
                self._looped.append((source, frame, ip))
            else:
                node.spend(1 + (len(frame) >> KIB_BITS))
                node.at(node.now + LOOPBACK_NS, self.receive, source, frame, ip)
        elif ip in self._retired and SYN <= frame[0] < RESET:
            node.spend(1)
            node.at(node.now + REFUSAL_NS, self.receive, ip, refusal_of(frame))

    def deliver_looped(self) -> None:
        """A supervised node calls this after each use of its stack.  `send` cannot, as its caller is not done yet."""
        while self._looped:
            self.receive(*self._looped.popleft())

    def frame_to_all(self, port: int, target: Address, data: bytes) -> bytes:
        if target not in self._targets:
            if len(self._targets) > 0xFFFF:  # the index must fit into the field of the port
                raise os_error(errno.ENOBUFS)
            self._targets.append(target)
        return UDP.pack(TO_ALL, port, self._targets.index(target)) + data

    def receive(self, ip: str, frame: bytes, own: str = "") -> None:
        """`own` is the target of a frame from this node itself.  A fault may have altered any part of the frame."""
        kind = frame[0]
        if kind == DATAGRAM or kind > RESET:  # UDP
            if len(frame) < _UDP_BYTES:
                return
            _, source, port = UDP.unpack_from(frame)
            bound = self.udp.get(port)
            # The usual datagram comes from a peer, for the only socket on its port.  That needs no search.
            if kind == DATAGRAM and bound and len(bound) == 1 and bound[0].open_to_peers and not own:
                bound[0].arrive(frame[_UDP_BYTES:], (ip, source))
            else:
                self._receive_datagram(ip, frame, own or self.ip)
        elif len(frame) >= SEGMENT.size:  # TCP
            kind, source, port, id, number, acknowledged = SEGMENT.unpack_from(frame)
            key = port, (ip, source), id
            if connection := self.connections.get(key):
                if own and self._lan.resets.in_force and self._loses_reply(connection, frame):
                    return
                if own and toxics_take(self._lan.client_toxics, self, self.node.place.number, connection, frame):
                    return
                connection.arrive(kind, number, acknowledged, frame[SEGMENT.size :])
            elif kind == SYN and key not in self.accepted:
                self._receive_syn(key, frame, own or self.ip)
            else:
                self._refuse(ip, frame, own or self.ip)

    def _loses_reply(self, connection: Connection, segment: bytes) -> bool:
        """Reset a connection within this node, if a fault hits the segment.  Return whether it has."""
        if connection.of_server:  # no network lies between the parts of a server
            return False
        number = self.node.place.number
        resets = self._lan.resets_in_place_of(self.node.now, (number, number), segment)
        if resets is None:
            return False
        _, for_sender = resets
        self.send(connection.peer[0], for_sender, connection.ip)
        connection.arrive(RESET, 0, 0, b"")
        return True

    def expects(self, ip: str, frame: bytes) -> bool:
        """Whether the frame is a datagram, or a segment of one of this stack's connections."""
        if len(frame) < SEGMENT.size or not SYN <= frame[0] <= RESET:
            return True
        _, source, port, id, _, _ = SEGMENT.unpack_from(frame)
        return (port, (ip, source), id) in self.connections

    def _refuse(self, ip: str, frame: bytes, own: str) -> None:
        if refusal := refusal_of(frame):
            self.send(ip, refusal, own)

    def _receive_syn(self, key: ConnectionKey, frame: bytes, own: str) -> None:
        port, peer, id = key
        listeners = [bound for bound in self.tcp.get(port, ()) if bound.listening]
        listener = receiver(listeners, peer, own)
        if listener is None:
            self._refuse(peer[0], frame, own)
            return
        if listener.is_full():  # it stays silent, so the peer tries again
            return
        connection = Connection(self, (own, port), peer, id, SYN_ACK)
        connection.arrive(SYN, 0, 0, frame[SEGMENT.size :])
        listener.expect(connection)
        connection.open()

    def _receive_datagram(self, ip: str, frame: bytes, own: str) -> None:
        sender, receivers = self._receivers(ip, frame, own)
        for endpoint in receivers:
            if frame[0] != UNREACHABLE:
                endpoint.arrive(frame[_UDP_BYTES:], sender)
            elif endpoint.peer:  # only a connected socket learns of a closed port
                endpoint.refused()
        if not receivers:
            self._refuse(ip, frame, own)

    def _receivers(self, ip: str, frame: bytes, own: str) -> tuple[Address, list[Receiver]]:
        """A group that one socket has joined reaches all sockets on the port, as with IP_MULTICAST_ALL."""
        kind, source, port = UDP.unpack_from(frame)
        sender = ip, source
        if kind in (DATAGRAM, CONNECTED, UNREACHABLE):
            best = receiver(self.udp.get(port, []), sender, own)
            return sender, [best] if best else []
        if kind != TO_ALL or port >= len(self._targets):
            return sender, []
        group, port = self._targets[port]  # the frame has an index in place of the port
        if is_group(group) and not self.groups[group, is_loopback(own)]:
            return sender, []
        covering = [bound for bound in self.udp.get(port, ()) if bound.covers(group)]
        return sender, [bound for bound in covering if bound.peer in (None, sender)]

    def keeps(self, ip: str, frame: bytes, answer: Callable[[bytes], None]) -> bool:
        """Do the kernel's part for a frame that the program cannot take now.  Return whether the frame waits."""
        kind = frame[0]
        if kind == DATA and len(frame) == SEGMENT.size:  # a keepalive probe
            _, source, port, id, _, _ = SEGMENT.unpack(frame)
            if (port, (ip, source), id) in self.connections:
                answer(SEGMENT.pack(ACK, port, source, id, 0, 0))
                return False
        elif kind in DATAGRAMS and len(frame) >= _UDP_BYTES:
            _, receivers = self._receivers(ip, frame, self.ip)
            if receivers:
                # A list, because `any` would stop before each socket has reserved its space.
                fits = [endpoint.reserve(len(frame) - _UDP_BYTES) for endpoint in receivers]
                return any(fits)
        return True

    def probe_at(self, when: int) -> None:
        """All connections share one timer for keepalive, because most of them end long before their first probe."""
        if when < self._probes_at:
            self._probes_at = when
            self.node.at(when, self._probe, when)

    def _probe(self, when: int) -> None:
        if when != self._probes_at:  # an earlier timer has replaced this one
            return
        self._probes_at = NEVER
        connections = list(self.connections.values())  # one that gives up removes itself
        next_times = [connection.keep_alive() for connection in connections]
        self.probe_at(min(next_times, default=NEVER))


def _port_use(connection: Connection) -> PortUse:
    return PortUse((connection.ip, connection.port), connection.sharing)


def label(frame: bytes) -> str:
    """Return a frame in words, for the sequence diagram."""
    payload = payload_of(frame)
    kind = KINDS[frame[0] % len(KINDS)]  # a fault may have altered the byte
    if not payload:
        return kind
    if frame[0] != DATA:
        return f"{kind} {payload_label(payload)}".rstrip()
    _, source, target = UDP.unpack_from(frame)  # a segment begins like a datagram
    is_reply = target in EPHEMERAL
    server_port = f"from {source}" if is_reply else f"to {target}"
    return f"TCP {server_port}: {payload_label(payload)}"


def shows_content(words: str) -> bool:
    """Whether a `label` has the beginning of its data.  A record of messages keeps only the labels."""
    found = re.match(r"(?:TCP (?:to|from) \d+:|UDP(?: to all)?) (.*)", words)
    return found is not None and not is_size(found[1])
