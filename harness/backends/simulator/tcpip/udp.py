"""The endpoint of a UDP socket, with multicast and broadcast.

An arriving datagram waits in the receive buffer, and is dropped if that is full.  A paused or blocked program makes no
steps, so its frames wait in front of the stack.  `reserve` counts those against the buffer, too.

Most programs use one unconnected socket for all peers.  `sendto` then skips the route, which changes nothing that the
program can see.
"""

from __future__ import annotations

import errno
import socket
from collections import deque
from typing import Any, NamedTuple, NoReturn

from harness.backends.simulator.tcpip.addresses import (
    ANY,
    LOOPBACK,
    Address,
    Shown,
    is_for_all,
    is_group,
    is_loopback,
    shown6,
)
from harness.backends.simulator.tcpip.endpoint import os_error
from harness.backends.simulator.tcpip.frames import CONNECTED, DATAGRAM, UDP
from harness.backends.simulator.tcpip.inet import PEEK, RCVBUF, SNDBUF, InetEndpoint, option
from harness.backends.simulator.tcpip.stack import Stack

DATAGRAM_BYTES_MAX = 65_507
MAY_BROADCAST = socket.SOL_SOCKET, socket.SO_BROADCAST
LOOP, TTL = (socket.IPPROTO_IP, socket.IP_MULTICAST_LOOP), (socket.IPPROTO_IP, socket.IP_MULTICAST_TTL)
INTERFACE = socket.IPPROTO_IP, socket.IP_MULTICAST_IF
DEFAULTS = {RCVBUF: 212_992, SNDBUF: 212_992, LOOP: 1, TTL: 1, (socket.IPPROTO_IP, socket.IP_TTL): 64}


class _MembershipOption(NamedTuple):
    joins: bool
    group_at: int = 0
    """Where the option's value has the group.  The interface follows it."""


MEMBERSHIP = {
    (socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP): _MembershipOption(joins=True),
    (socket.IPPROTO_IP, socket.IP_DROP_MEMBERSHIP): _MembershipOption(joins=False),
    option(socket.IPPROTO_IP, "IP_ADD_SOURCE_MEMBERSHIP", 39): _MembershipOption(joins=True),
    option(socket.IPPROTO_IP, "IP_DROP_SOURCE_MEMBERSHIP", 40): _MembershipOption(joins=False),
    option(socket.IPPROTO_IP, "MCAST_JOIN_GROUP", 42): _MembershipOption(joins=True, group_at=12),
    option(socket.IPPROTO_IP, "MCAST_LEAVE_GROUP", 45): _MembershipOption(joins=False, group_at=12),
}
_pack = UDP.pack


def _cost(size: int) -> int:
    """Return the least that Linux charges a receive buffer for a datagram."""
    return max(size + 576, 768)


class DatagramEndpoint(InetEndpoint):
    type = socket.SOCK_DGRAM
    open_to_peers = False
    writing_ended = False

    def __init__(self, stack: Stack, family: int, proto: int) -> None:
        super().__init__(stack, family, proto, stack.udp, DEFAULTS)
        self._waiting: deque[tuple[bytes, Shown]] = deque()
        self._filled = 0  # the cost of the datagrams in `_waiting`
        self._reserved = 0  # and of those that wait for the program's next step
        self._error = 0
        self._groups: list[tuple[str, bool]] = []
        self._direct: dict[str, bytes] = {}  # the peers that `sendto` reaches without a check

    def readable(self) -> object:
        return self._waiting or self._error or self._reading_ended

    def has_input(self) -> object:
        return self._waiting or self._reading_ended

    def next_size(self) -> int:
        return len(self._waiting[0][0]) if self._waiting else 0

    def failed(self) -> object:
        return self._error

    def _configured(self) -> None:
        self.open_to_peers = self._has_port and self.peer is None and self.covers(self._stack.ip)
        self._direct = {}
        if self.open_to_peers and not self._is_ipv6:
            self._direct = self._stack.agents

    def setsockopt(self, level: int, name: int, value: int | bytes) -> None:
        if (level, name) not in MEMBERSHIP:
            super().setsockopt(level, name, value)
        else:
            request = b"" if isinstance(value, int) else bytes(value)
            self._change_membership(MEMBERSHIP[level, name], request)

    def _change_membership(self, change: _MembershipOption, request: bytes) -> None:
        addresses = request[change.group_at :]
        if len(addresses) < 8:
            raise os_error(errno.EINVAL)
        group = socket.inet_ntoa(addresses[:4])
        interface = socket.inet_ntoa(addresses[4:8])
        if not is_group(group):
            raise os_error(errno.EINVAL)
        if not self._stack.is_own(interface):
            raise os_error(errno.ENODEV)

        membership = group, is_loopback(interface)
        if change.joins:
            if membership in self._groups:
                raise os_error(errno.EADDRINUSE)
            self._groups.append(membership)
            self._stack.groups[membership] += 1
        else:
            if membership not in self._groups:
                raise os_error(errno.EADDRNOTAVAIL)
            self._groups.remove(membership)
            self._stack.groups[membership] -= 1

    def reserve(self, size: int) -> bool:
        """Count a datagram that waits for a paused or blocked program.  Return whether the buffer has room for it."""
        if self._filled + self._reserved > self._number(RCVBUF):
            return False
        self._reserved += _cost(size)
        return True

    def arrive(self, data: bytes, source: Address) -> None:
        self._reserved = 0  # the program runs again, so the waiting frames come now
        if not self._is_full():
            sender = shown6(source) if self._is_ipv6 else source
            self._filled += _cost(len(data))
            self._waiting.append((data, sender))
            self.wake()

    def _is_full(self) -> bool:
        return self._filled > self._number(RCVBUF)

    def refused(self) -> None:
        self._error = errno.ECONNREFUSED
        self.wake()

    def _take_error(self) -> int:
        error, self._error = self._error, 0
        return error

    def recvfrom(self, size: int, flags: int) -> tuple[bytes, Shown | None]:
        if self._error:
            raise os_error(self._take_error())
        if not self._waiting:
            if self._reading_ended:
                return b"", None
            raise os_error(errno.EAGAIN)
        data, sender = self._waiting[0]
        if not flags & PEEK:
            self._waiting.popleft()
            self._filled -= _cost(len(data))
        return data[:size], sender

    def connect(self, address: Any) -> None:
        source, self.peer = self._route(address)
        self.address = source, self.address[1]
        self._configured()

    def _route(self, address: Any) -> tuple[str, Address]:
        source, target = super()._route(address)
        ip = target[0]
        is_broadcast = is_for_all(ip) and not is_group(ip)
        if is_broadcast and not self._number(MAY_BROADCAST):
            raise os_error(errno.EACCES)
        return source, target

    def send(self, data: Any, flags: int) -> int:
        if self.peer is None:
            raise os_error(errno.EDESTADDRREQ)
        return self.sendto(data, flags, self._shown(self.peer))

    def sendto(self, data: Any, flags: int, address: Any) -> int:
        if type(data) is not bytes:
            data = bytes(memoryview(data))
        if len(data) > DATAGRAM_BYTES_MAX:
            raise os_error(errno.EMSGSIZE)
        stack = self._stack
        if stack.tap is None and (agent := self._direct.get(address[0])):
            stack.node.send(agent, _pack(DATAGRAM, self.address[1], address[1]) + data)
            return len(data)
        source, target = self._route(address)
        if self._error:
            raise os_error(self._take_error())
        if is_for_all(target[0]):
            self._send_to_all(data, source, target)
        else:
            kind = CONNECTED if target == self.peer else DATAGRAM
            header = _pack(kind, self.address[1], target[1])
            if stack.tap is None:
                stack.send(target[0], header + data, source)
            else:
                stack.tap.datagram(target[0], data, lambda told: stack.send(target[0], header + told, source))
        return len(data)

    def _send_to_all(self, data: bytes, source: str, target: Address) -> None:
        stack = self._stack
        frame = stack.frame_to_all(self.address[1], target, data)
        multicast = is_group(target[0])
        if multicast and (interface := self._multicast_interface()) != ANY:
            source = interface
        if is_loopback(source) or is_loopback(target[0]):
            stack.send(LOOPBACK, frame, source)
            return
        if not multicast or self._number(TTL):  # with a TTL of 0, it does not leave the machine
            for ip in stack.agents:
                stack.send(ip, frame, stack.ip)
        if not multicast or self._number(LOOP):
            stack.send(stack.ip, frame, stack.ip)

    def _multicast_interface(self) -> str:
        value = self._options.get(INTERFACE)
        if not isinstance(value, bytes):
            return ANY
        if len(value) >= 8:  # a request, which begins with a group
            return socket.inet_ntoa(value[4:8])
        return socket.inet_ntoa(value.ljust(4, b"\0")[:4])

    def listen(self, backlog: int) -> None:
        raise os_error(errno.EOPNOTSUPP)

    def accept(self) -> NoReturn:
        raise os_error(errno.EOPNOTSUPP)

    def shutdown(self, how: int) -> None:
        """Linux wakes a waiting reader even if the call fails."""
        if how != socket.SHUT_RD:
            self.writing_ended = True
        if how != socket.SHUT_WR:
            self._reading_ended = True
        self.wake()
        if self.peer is None:
            raise os_error(errno.ENOTCONN)

    def close(self) -> None:
        self._stack.groups.subtract(self._groups)
        self._groups.clear()
        super().close()
