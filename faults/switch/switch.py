"""Forwards the IP packets between ports, as the policy of each link decides.

In a cluster of N nodes, port n belongs to node n, and port N + n to its twin.  Both have the same address and policies.
"""

from __future__ import annotations

import heapq
import os
import socket
import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from ipaddress import IPv4Interface
from itertools import count, permutations
from typing import Any

from faults.fault import Proof
from faults.kinds.client_toxic import ClientToxic
from faults.kinds.cut import Cut
from faults.kinds.in_middlebox import MiddleboxFault
from faults.kinds.link import Link
from faults.kinds.reset import Reset
from faults.link import LinkPolicy
from faults.middlebox.box import Middlebox
from faults.middlebox.protocols import greeting_at
from faults.resets import Resets
from faults.switch import interface, tcp_table
from faults.switch.datagrams import PAYLOAD, fragment_of, is_datagram, with_payload
from faults.switch.loopback import LoopbackResets
from faults.switch.loopback_toxics import LoopbackToxics
from faults.switch.middlebox import frame_of, segment_of, span
from faults.switch.ports import Port, inside, mac_of
from faults.switch.retransmissions import TICK_NS, Retransmissions
from faults.switch.segments import data_offset, data_segment, header_of, refusal_of, reset_frame
from faults.switch.tcp_table import is_any_server_listening

MTU = 1500
HEADER_BYTES = 28
"""Of IP and UDP."""
FRAME_BYTES_MAX = 66_000
BATCH = 64
WAITING_BYTES_MAX = 256 << 20
_DESTINATION = slice(30, 34)  # in an Ethernet frame

Edge = tuple[int, int]
Event = tuple[int, str, dict[str, Any]]


@dataclass(slots=True)
class _Route:
    """From one port to the address of one node.  The port `target` gets the packets; `descriptor` is its, or -1."""

    policy: LinkPolicy
    mac: bytes
    target: int | None = None
    descriptor: int = -1
    packets: int = 0
    bytes: int = 0
    datagrams: int = 0
    """Those that came while the link could replay or alter them."""


class Switch:
    """`ordinary` has the links that are slow or lossy without a fault.  Datagrams above the limit are dropped.

    `addresses` may give each node other addresses than its usual one, such as "172.28.0.5/16".  All nodes reach each
    other, whatever their subnets are.
    """

    def __init__(
        self,
        nodes: int,
        seed: int,
        ordinary: list[Link],
        datagram_bytes_max: int | None,
        addresses: Sequence[Sequence[str]] = (),
    ) -> None:
        given = addresses or [[interface(node)] for node in range(nodes)]
        self._interfaces = [list(map(IPv4Interface, own)) for own in given]
        self._node_at = {own.ip.packed: node for node in range(nodes) for own in self._interfaces[node]}
        self._macs = [mac_of(node) for node in range(nodes)]
        self._retired: set[bytes] = set()  # the addresses that nodes have left
        self._silent: set[int] = set()
        base = {edge: link for link in ordinary for edge in link.links}
        self._nodes = nodes
        self._limit = datagram_bytes_max
        self._policies = {
            (a, b): LinkPolicy(a, b, seed=seed, base=base.get((a, b)) or Link(links=((a, b),)))
            for a, b in permutations(range(nodes), 2)
        }
        self.ports: dict[int, Port] = {}
        self._routes: dict[int, dict[int, _Route]] = {}
        self._waiting: list[tuple[int, int, int, _Route, bytes]] = []
        self._waiting_bytes = 0
        self._order = count()
        self._lost: Counter[int] = Counter()
        self._delivered_bytes: Counter[int] = Counter()  # by the descriptor of the receiver's port
        self._fragments = 0
        self._packets_before: dict[str, Counter[Edge]] = {}
        self._resets = Resets()
        self.client_toxics = LoopbackToxics(self.ports, seed)
        self._events: list[Event] = []
        self._middlebox = Middlebox(
            span, lambda node, name, data: self._events.append((node, name, data)), time.monotonic_ns
        )
        self._loopbacks: dict[str, list[LoopbackResets]] = {}  # by the fault
        self._retransmissions: dict[int, Retransmissions] = {}  # by the port, unless its kernel limits the back-off
        self._retransmit_at = 0

    def add(self, port: int, existing: str) -> str:
        """Make a port, which reaches no other until `route`.  Return the path of its namespace."""
        node = port % self._nodes
        mtu = MTU if self._limit is None else min(self._limit + HEADER_BYTES, 0xFFFF)
        own = self._interfaces[node]
        subnets = {other.network for interfaces in self._interfaces for other in interfaces}
        subnets.difference_update(interface.network for interface in own)
        self.ports[port] = Port(
            f"port{port}", *map(str, own), mtu=mtu, existing=existing, mac=self._macs[node], subnets=sorted(subnets)
        )
        self._routes[port] = {
            b: _Route(policy, self._macs[b]) for (a, b), policy in self._policies.items() if a == node
        }
        if not self.ports[port].limits_back_off:
            self._retransmissions[port] = Retransmissions(self.ports[port].namespace)
        return f"/proc/{os.getpid()}/fd/{self.ports[port].namespace}"

    def route(self, table: list[tuple[int, int, int | None]]) -> None:
        """For each (port, node, target), send the port's packets for the node's address to the port `target`."""
        for port, node, target in table:
            route = self._routes[port][node]
            route.target = target
            route.descriptor = -1 if target is None else self.ports[target].socket.fileno()

    def nft(self, port: int, script: str) -> str:
        """Without root, only this process has the right to set and read a node's rules."""
        return self.ports[port].nft(script)

    def has_server(self, port: int) -> bool:
        """Return whether a program listens in the port's namespace."""
        with inside(self.ports[port].namespace):
            return is_any_server_listening()

    def listen(self, port: int, address: tuple[str, int], type: int) -> socket.socket:
        """Return a bound socket in the port's namespace.  Without root, only this process may enter there."""
        with inside(self.ports[port].namespace):
            listener = socket.socket(type=type)
        listener.bind(address)
        return listener

    def move(self, node: int, address: str) -> None:
        """Give the node another address in its subnet.  The old one refuses all connections from now on."""
        old, new = self._interfaces[node][0], IPv4Interface(address)
        self._interfaces[node] = [new]
        self._node_at[new.ip.packed] = self._node_at.pop(old.ip.packed)
        self._retired.add(old.ip.packed)
        for number, port in self.ports.items():
            if number % self._nodes == node:
                port.change_address(address)

    def silence(self, port: int, silent: bool) -> None:
        """Drop all that the port sends, as if its machine had no power; or end that.

        The kernel closes the connections of a dead process, and would send their ends later.  A machine that starts
        again knows nothing of them, so they are removed.
        """
        if silent:
            self._silent.add(port)
            if port in self._retransmissions:
                self._retransmissions[port].forget()
            return
        self.ports[port].forget_closed()
        self.ports[port].discard()
        self._silent.discard(port)

    def apply(self, name: str, fault: Cut | Link) -> None:
        self._packets_before[name] = self._packets(only_datagrams=_only_tampers(fault))
        for edge in fault.links:
            self._policies[edge].apply(name, fault)

    def lift(self, name: str, fault: Cut | Link) -> Proof:
        """End a fault.  Return the count of each effect, and of the `idle` links, on which no node sent a packet.

        Only a datagram can be replayed or altered.  So for such a fault, a link that carries only TCP is idle.
        """
        only_datagrams = _only_tampers(fault)
        packets = self._packets(only_datagrams=only_datagrams) - self._packets_before.pop(name, Counter())
        effects: Counter[str] = Counter()
        now, latest = time.monotonic_ns(), {}
        for edge in fault.links:
            policy = self._policies[edge]
            effects.update(policy.forget(name))
            latest[policy] = policy.settle(now)
        self._waiting = sorted(
            (min(entry[0], latest.get(entry[3].policy, entry[0])), *entry[1:]) for entry in self._waiting
        )
        idle = sum(not packets[edge] for edge in fault.links)
        proof: Proof = {"bites": effects.total(), **effects, "links": len(fault.links), "idle": idle}
        if only_datagrams:
            proof["datagrams"] = sum(packets[edge] for edge in fault.links)
        return proof

    def begin_resets(self, name: str, fault: Reset) -> None:
        self._resets.apply(name, fault)

    def end_resets(self, name: str) -> Proof:
        return self._resets.lift(name)

    def install_in_middlebox(self, kind: type[MiddleboxFault]) -> None:
        self._middlebox.install(kind.policy())

    def begin_in_middlebox(self, name: str, fault: MiddleboxFault) -> None:
        self._middlebox.install(fault.policy()).apply(name, fault)

    def end_in_middlebox(self, name: str, fault: MiddleboxFault) -> Proof:
        return self._middlebox.install(fault.policy()).lift(name)

    def take_events(self) -> list[Event]:
        """Return the node, the name and the data of each event that the middlebox has told since the last call."""
        events, self._events = self._events, []
        return events

    def protocols(self) -> list[tuple[int, dict[str, object]]]:
        return self._middlebox.protocols.listed()

    def begin_client_toxic(self, name: str, fault: ClientToxic, clients: dict[int, int]) -> None:
        self.client_toxics.begin(name, fault, clients)

    def end_client_toxic(self, name: str) -> Proof:
        return self.client_toxics.end(name)

    def watch_loopback(self, name: str, port: int) -> None:
        """Complete the resets that a packet filter makes within the port's namespace, until `end_watches`."""
        self._loopbacks.setdefault(name, []).append(LoopbackResets(self.ports[port].namespace))

    def end_watches(self, name: str) -> None:
        for loopback in self._loopbacks.pop(name, ()):
            loopback.close()

    def readers(self) -> dict[int, Callable[[], None]]:
        """Return what to call when a descriptor is readable."""
        readers: dict[int, Callable[[], None]] = {}
        for number, port in self.ports.items():
            readers[port.socket.fileno()] = partial(self.take, number)
        for loopbacks in self._loopbacks.values():
            readers |= {loopback.socket.fileno(): loopback.take for loopback in loopbacks}
        return readers | self.client_toxics.readers()

    def _packets(self, *, only_datagrams: bool = False) -> Counter[Edge]:
        packets: Counter[Edge] = Counter()
        for port, routes in self._routes.items():
            for node, route in routes.items():
                packets[port % self._nodes, node] += route.datagrams if only_datagrams else route.packets
        return packets

    def counts(self, port: int) -> dict[str, int]:
        """Return what the port has sent, and how many of its packets the switch has `lost` for lack of time or room."""
        self._lost[port] += self.ports[port].overflows()
        routes = self._routes[port].values()
        packets, sent = sum(route.packets for route in routes), sum(route.bytes for route in routes)
        return {"packets": packets, "bytes": sent, "lost": self._lost[port]}

    def listeners(self, port: int) -> list[tuple[str, int]]:
        """Return the IP addresses and TCP ports on which programs listen in the port's namespace."""
        with inside(self.ports[port].namespace):
            return tcp_table.listeners()

    def reached_from(self, port: int) -> list[int]:
        """Return the nodes to which the port has sent a packet."""
        return [node for node, route in self._routes[port].items() if route.packets]

    def received(self, port: int) -> int:
        """Return the bytes that were forwarded to the port."""
        return self._delivered_bytes[self.ports[port].socket.fileno()]

    def too_large(self) -> Proof:
        """Return how many packets were measured, and how many datagrams were above the limit."""
        return {"measured": self._packets().total() + self._fragments, "dropped": self._fragments}

    def take(self, port: int) -> None:
        """Read the port's packets, and forward them now or later."""
        descriptor, routes, now = self.ports[port].socket.fileno(), self._routes[port], time.monotonic_ns()
        self.deliver(now)  # no packet may overtake one that is due
        for _ in range(BATCH):
            try:
                frame = os.read(descriptor, FRAME_BYTES_MAX)
            except OSError:
                return
            if port in self._silent:
                continue
            destination = frame[_DESTINATION]
            if self._limit is not None and (place := fragment_of(frame)):
                self._fragments += place == 0x2000  # the first fragment of a datagram
            elif (node := self._node_at.get(destination, -1)) in routes:
                arrives = self._forward(port, routes[node], frame, now)
                if port in self._retransmissions:
                    at_risk = self._may_lose_answer(port, routes[node])
                    self._retransmissions[port].sent(frame, now, was_dropped=not arrives, may_lose_answer=at_risk)
            elif destination in self._retired:
                self._refuse(port, frame)
            elif destination >= b"\xe0" or destination.endswith(b"\xff"):  # multicast or broadcast
                for route in routes.values():
                    self._forward(port, route, frame, now)

    def _refuse(self, port: int, frame: bytes) -> None:
        own_mac = self._macs[port % self._nodes]
        if refusal := refusal_of(frame, own_mac):
            with suppress(OSError):
                self.ports[port].socket.send(own_mac + refusal[6:])

    def _forward(self, port: int, route: _Route, frame: bytes, now: int) -> bool:
        """Return whether the link lets the frame through, now or later."""
        if route.descriptor < 0:
            return False
        route.packets += 1
        route.bytes += len(frame)
        policy = route.policy
        arrives = False
        for at, flip in policy.decide(now, len(frame)):
            arrives |= flip < 0
            if policy.tampers and is_datagram(frame):
                route.datagrams += 1
                for _, payload in policy.tamper(now, [(at, frame[PAYLOAD:])]):
                    self._delay(at, port, route, with_payload(frame, payload))
            elif flip >= 0:
                continue  # a checksum would reject the corrupted packet
            elif at <= now:
                self._send(port, route, frame)
            else:
                self._delay(at, port, route, frame)
        return arrives

    def _delay(self, at: int, port: int, route: _Route, frame: bytes) -> None:
        if self._waiting_bytes < WAITING_BYTES_MAX:
            self._waiting_bytes += len(frame)
            heapq.heappush(self._waiting, (at, next(self._order), port, route, frame))
        else:
            self._lost[port] += 1

    def _send(self, port: int, route: _Route, frame: bytes) -> None:
        if self._resets.in_force:
            frame = self._or_reset(port, route, frame)
        if greeting := greeting_at(frame, data_offset(frame)):
            self._middlebox.protocols.note(port % self._nodes, greeting)
        if not (self._middlebox.policies and self._is_intercepted(port, route, frame)):
            self._write(port, route, frame)

    def _is_intercepted(self, port: int, route: _Route, frame: bytes) -> bool:
        """Show a frame to the middlebox, and deliver what that puts in its place."""
        header, target = header_of(frame), route.target
        if header is None or target is None:
            return False
        sender, receiver = port % self._nodes, target % self._nodes
        forged = self._middlebox.intercept(segment_of(sender, receiver, header, frame))
        for segment in forged or ():
            if segment.flow.source == sender:
                self._write(port, route, frame_of(segment, header.ends, self._macs[sender]))
            else:
                answer = frame_of(segment, header.ends.turned(), self._macs[receiver])
                self._write(target, self._routes[target][sender], answer)
        return forged is not None

    def _write(self, port: int, route: _Route, frame: bytes) -> None:
        try:
            os.write(route.descriptor, route.mac + frame[6:])  # without ARP, a node sends to its own MAC address
            self._delivered_bytes[route.descriptor] += len(frame)
        except OSError:
            self._lost[port] += route.descriptor >= 0
            return
        if route.target in self._retransmissions:
            self._retransmissions[route.target].received(frame, time.monotonic_ns())

    def _or_reset(self, port: int, route: _Route, frame: bytes) -> bytes:
        """Return the frame, or the reset that a fault puts in its place.  Its sender gets one over the link back."""
        segment, target = data_segment(frame), route.target
        if segment is None or target is None or target in self._silent:
            return frame
        sender, receiver, now = port % self._nodes, target % self._nodes, time.monotonic_ns()
        if not self._resets.hits(now, (sender, receiver), segment.source_port, segment.target_port):
            return frame
        self._forward(target, self._routes[target][sender], reset_frame(segment.turned(), self._macs[receiver]), now)
        return reset_frame(segment, self._macs[sender])

    def deliver(self, now: int) -> float | None:
        """Forward the delayed packets and the retransmissions that are due.  Return the seconds until the next call."""
        waiting = self._waiting
        while waiting and waiting[0][0] <= now:
            _, _, port, route, frame = heapq.heappop(waiting)
            self._waiting_bytes -= len(frame)
            self._send(port, route, frame)
        if not self._retransmissions or all(port.is_idle for port in self._retransmissions.values()):
            return (waiting[0][0] - now) / 1e9 if waiting else None
        if now >= self._retransmit_at:
            self._retransmit(now)
        next_at = min(waiting[0][0], self._retransmit_at) if waiting else self._retransmit_at
        return max(next_at - now, 0) / 1e9

    def _retransmit(self, now: int) -> None:
        self._retransmit_at = now + TICK_NS
        for port, retransmissions in self._retransmissions.items():
            for frame in retransmissions.due(now, partial(self._is_cut_off, port)):
                if (node := self._node_at.get(frame[_DESTINATION])) is not None:  # or it has moved
                    self._forward(port, self._routes[port][node], frame, now)

    def _may_lose_answer(self, port: int, route: _Route) -> bool:
        if route.target is None or route.target in self._silent:
            return True
        back = self._routes[route.target][port % self._nodes]
        return back.target != port or not back.policy.plain

    def _is_cut_off(self, port: int, destination: bytes) -> bool:
        route = self._routes[port].get(self._node_at.get(destination, -1))
        return route is None or route.target is None or route.target in self._silent or route.policy.is_cut


def _only_tampers(fault: Cut | Link) -> bool:
    return {"replay", "alter"}.issuperset(fault.needs())
