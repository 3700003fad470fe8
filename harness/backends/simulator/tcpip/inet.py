"""What the endpoints of UDP and TCP have in common: addresses, binding and options."""

from __future__ import annotations

import errno
import os
import socket
import sys
from typing import Any

from harness.backends.simulator.tcpip.addresses import (
    ANY,
    ANY6,
    LOOPBACK,
    LOOPBACK6,
    MAPPED,
    Address,
    Shown,
    is_for_all,
    is_loopback,
    shown6,
)
from harness.backends.simulator.tcpip.endpoint import Endpoint, os_error
from harness.backends.simulator.tcpip.ports import Ports
from harness.backends.simulator.tcpip.stack import Stack

Option = tuple[int, int]


def option(level: int, name: str, on_linux: int) -> Option:
    return level, int(getattr(socket, name, on_linux))


REUSEADDR, REUSEPORT = (socket.SOL_SOCKET, socket.SO_REUSEADDR), (socket.SOL_SOCKET, socket.SO_REUSEPORT)
RCVBUF, SNDBUF = (socket.SOL_SOCKET, socket.SO_RCVBUF), (socket.SOL_SOCKET, socket.SO_SNDBUF)
V6ONLY, ERROR = (socket.IPPROTO_IPV6, socket.IPV6_V6ONLY), (socket.SOL_SOCKET, socket.SO_ERROR)
BUFFERS_MIN = {RCVBUF: 2304, SNDBUF: 4608}
BUFFER_MAX = 4 << 20
"""`net.core.rmem_max` and `wmem_max`.  Linux doubles what a program asks for."""
PEEK = int(socket.MSG_PEEK)


class InetEndpoint(Endpoint):
    """`address` and `peer` have the stack's form, see `addresses`."""

    listening = False

    def __init__(self, stack: Stack, family: int, proto: int, ports: Ports[Any], defaults: dict[Option, int]) -> None:
        super().__init__()
        self.family = family
        self.proto = proto
        self._is_ipv6 = family == socket.AF_INET6
        self.address: Address = (ANY6 if self._is_ipv6 else ANY, 0)
        self.peer: Address | None = None
        self._stack = stack
        self._ports = ports
        self._defaults = defaults
        self._options: dict[Option, int | bytes] = {}
        self._has_port = False
        """An accepted socket has an address, but the port belongs to its listener."""
        self._reading_ended = False
        self._asked_address = self.address  # by `bind`, so the port may be 0

    def _number(self, name: Option) -> int:
        """Return the value of an option as an integer."""
        value = self._options.get(name)
        if value is None:
            return self._defaults.get(name, 0)
        if isinstance(value, int):
            return value
        return int.from_bytes(value[:4], sys.byteorder, signed=True)

    def _take_error(self) -> int:
        raise NotImplementedError

    def _configured(self) -> None:
        """An option or an address has changed."""

    def setsockopt(self, level: int, name: int, value: int | bytes) -> None:
        key = level, name
        if key == V6ONLY and not self._is_ipv6:
            raise os_error(errno.ENOPROTOOPT)
        if key == V6ONLY and self._has_port:
            raise os_error(errno.EINVAL)
        self._options[key] = int(value) if isinstance(value, int) else bytes(value)
        if key in BUFFERS_MIN:
            asked = self._number(key) % (1 << 32)  # Linux takes it as unsigned
            granted = 2 * min(asked, BUFFER_MAX)
            self._options[key] = max(granted, BUFFERS_MIN[key])
        self._configured()

    def getsockopt(self, level: int, name: int) -> int | bytes:
        key = level, name
        if key == ERROR:
            return self._take_error()
        facts = {
            (socket.SOL_SOCKET, socket.SO_TYPE): self.type,
            (socket.SOL_SOCKET, socket.SO_ACCEPTCONN): self.listening,
            option(socket.SOL_SOCKET, "SO_DOMAIN", 39): self.family,
        }
        if key in facts:
            return int(facts[key])
        return self._options.get(key, self._defaults.get(key, 0))

    def reuses_address(self) -> bool:
        return bool(self._number(REUSEADDR))

    def reuses_port(self) -> bool:
        return bool(self._number(REUSEPORT))

    def covers(self, ip: str) -> bool:
        own = self.address[0]
        if own == ANY6:
            return ":" in ip or not self._number(V6ONLY)
        return own == ip or (own == ANY and ":" not in ip)

    def _shown(self, address: Address) -> Shown:
        """Return the address in the form that the program sees."""
        return shown6(address) if self._is_ipv6 else address

    def getsockname(self) -> Shown:
        return self._shown(self.address)

    def getpeername(self) -> Shown:
        if self.peer is None:
            raise os_error(errno.ENOTCONN)
        return self._shown(self.peer)

    def _parse(self, address: Any) -> Address:
        fields_max = 4 if self._is_ipv6 else 2
        if not isinstance(address, tuple | list) or not 2 <= len(address) <= fields_max:
            raise TypeError(f"{socket.AddressFamily(self.family).name} address must be a tuple (host, port)")
        if not 0 <= address[1] <= 0xFFFF:
            raise OverflowError("port must be 0-65535.")
        ip = self._stack.resolve(os.fsdecode(address[0]), self.family)
        return ip.removeprefix(MAPPED), address[1]

    def bind(self, address: Any) -> None:
        ip, port = self._parse(address)
        if self.address[1] or (":" not in ip and self._number(V6ONLY)):
            raise os_error(errno.EINVAL)
        self._bind(ip, port)
        self._asked_address = ip, port

    def _is_free(self) -> bool:
        """Whether this socket may have its `address`."""
        return self._ports.is_free_for(self)

    def disconnect(self) -> None:
        """Connect to the family AF_UNSPEC.  The socket keeps only what it has asked for with `bind`."""
        if self._has_port:
            self._ports.remove(self)
        self.peer = None
        self.address = self._asked_address
        self._has_port = bool(self.address[1])
        if self._has_port:
            self._ports.add(self)
        self._configured()

    def _bind(self, ip: str, port: int) -> None:
        unbound = self.address
        is_chosen = bool(port)
        port = port or self._stack.free_port()
        if not (self._stack.is_own(ip) or is_for_all(ip)):
            raise os_error(errno.EADDRNOTAVAIL)
        self.address = ip, port
        if is_chosen and not self._is_free():
            self.address = unbound
            raise os_error(errno.EADDRINUSE)
        self._ports.add(self)
        self._has_port = True
        self._configured()

    def _route(self, address: Any) -> tuple[str, Address]:
        """Return the source address and the target.  The socket gets a port, if it has none."""
        stack = self._stack
        ip, port = self._parse(address)
        ip = {ANY: LOOPBACK, ANY6: LOOPBACK6}.get(ip, ip)  # as a target, "any address" means this machine
        stack.check_route(ip)
        source = self.address[0]
        if ":" not in ip and (source == LOOPBACK6 or self._number(V6ONLY)):
            raise os_error(errno.ENETUNREACH)
        if is_loopback(source) and not (stack.is_own(ip) or is_for_all(ip)):
            raise os_error(errno.EINVAL)
        if not self.address[1]:
            self._bind(source, 0)
        if source in (ANY, ANY6) or is_for_all(source):
            source = self._source_towards(ip)
        return source, (ip, port)

    def _source_towards(self, ip: str) -> str:
        if ":" in ip:
            return LOOPBACK6
        if is_loopback(ip):
            return LOOPBACK
        return self._stack.ip

    def close(self) -> None:
        if self._has_port:
            self._ports.remove(self)
        super().close()
