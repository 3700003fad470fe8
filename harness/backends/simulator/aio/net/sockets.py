"""What stands in for `socket.socket`: a descriptor of a simulated node, and the endpoint behind it."""

from __future__ import annotations

import errno
import socket
import sys
from collections.abc import Iterable
from typing import Any, Self

from harness.backends.simulator.aio import running
from harness.backends.simulator.aio.fence import refuse
from harness.backends.simulator.aio.net.blocking import Blocking
from harness.backends.simulator.aio.net.datagrams import AsyncioDatagramEndpoint
from harness.backends.simulator.tcpip.endpoint import CLOSED, Endpoint, os_error
from harness.backends.simulator.tcpip.streams import StreamEndpoint

_PROTOCOLS = {socket.SOCK_DGRAM.value: socket.IPPROTO_UDP, socket.SOCK_STREAM.value: socket.IPPROTO_TCP}
_TRUNC = int(socket.MSG_TRUNC)
GATHERED_MAX = 1 << 18
"""A non-blocking `sendmsg` to a stream looks at no more bytes, because asyncio offers its whole buffer each time."""
_NONBLOCK = getattr(socket, "SOCK_NONBLOCK", 0)


def _new_endpoint(life: running.Life, family: int, type: int, proto: int) -> Endpoint:
    """-1 stands for the default: AF_INET, SOCK_STREAM (which is 1), and the protocol 0."""
    kind = abs(type) & 0xF  # the higher bits are flags
    if kind not in _PROTOCOLS or family not in (-1, socket.AF_INET, socket.AF_INET6):
        refuse("opens a real socket that is neither TCP nor UDP")
    if proto not in (-1, 0, _PROTOCOLS[kind]):
        raise os_error(errno.EPROTONOSUPPORT)
    if family == -1:
        family = socket.AF_INET
    if proto == -1:
        proto = 0
    if kind == socket.SOCK_DGRAM:
        return AsyncioDatagramEndpoint(life, family, proto)
    return StreamEndpoint(life.stack, family, proto)


class Socket(Blocking):
    """`stack.sockets` has the endpoint of each open descriptor."""

    def __init__(self, family: int = -1, type: int = -1, proto: int = -1, fileno: int | None = None) -> None:
        if running.node is None:
            refuse("opens a real socket in a finalizer")
        stack = running.node.stack
        if fileno is None:
            fileno = stack.open(_new_endpoint(running.node, family, type, proto))
        if fileno not in stack.sockets:
            refuse("opens a real socket")
        self.endpoint = stack.sockets[fileno]
        self.family = socket.AddressFamily(self.endpoint.family)
        self.type = socket.SocketKind(self.endpoint.type)
        self.proto = self.endpoint.proto
        self._stack = stack
        self._descriptor = fileno
        self._hash = fileno  # unlike the descriptor, it stays after `close`
        if type > 0 and type & _NONBLOCK:
            self.settimeout(0)
        else:
            self.settimeout(socket.getdefaulttimeout())

    def _accepted(self, endpoint: Endpoint) -> Any:
        return Socket(fileno=self._stack.open(endpoint))

    def __hash__(self) -> int:
        return self._hash

    def __repr__(self) -> str:
        return f"<socket.socket fd={self._descriptor}, family={self.family}, type={self.type}, proto={self.proto}>"

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def transport(self) -> Any:
        """Only a UDP socket keeps its transport: see `datagrams`."""
        return getattr(self.endpoint, "transport", None)

    @transport.setter
    def transport(self, transport: Any) -> None:
        if isinstance(self.endpoint, AsyncioDatagramEndpoint):
            self.endpoint.transport = transport

    def fileno(self) -> int:
        return self._descriptor

    def set_inheritable(self, inheritable: bool) -> None:
        """A node has no child processes."""

    def get_inheritable(self) -> bool:
        return False

    def dup(self) -> Self:
        if self._descriptor < 0:
            raise os_error(errno.EBADF)
        copy = type(self)(self.family, self.type, self.proto, fileno=self._stack.open(self.endpoint))
        copy.settimeout(self.gettimeout())
        return copy

    def setsockopt(self, level: int, name: int, value: Any) -> None:
        self.endpoint.setsockopt(level, name, value)

    def getsockopt(self, level: int, name: int, size: int = 0) -> Any:
        value = self.endpoint.getsockopt(level, name)
        if size:  # the program wants bytes
            if not isinstance(value, bytes):
                value = value.to_bytes(4, sys.byteorder, signed=True).ljust(size, b"\0")
            return value[:size]
        if isinstance(value, int):
            return value
        return int.from_bytes(value[:4], sys.byteorder, signed=True)

    def getsockname(self) -> Any:
        return self.endpoint.getsockname()

    def getpeername(self) -> Any:
        return self.endpoint.getpeername()

    def bind(self, address: Any) -> None:
        self.endpoint.bind(address)

    def listen(self, backlog: int = 128) -> None:
        self.endpoint.listen(backlog)

    def shutdown(self, how: int) -> None:
        self.endpoint.shutdown(how)

    def recv_into(self, buffer: Any, nbytes: int = 0, flags: int = 0) -> int:
        return self.recvfrom_into(buffer, nbytes, flags)[0]

    def recvfrom_into(self, buffer: Any, nbytes: int = 0, flags: int = 0) -> tuple[int, Any]:
        with memoryview(buffer) as whole, whole.cast("B") as view:
            data, sender = self.recvfrom(nbytes or len(view), flags)
            view[: len(data)] = data
        return len(data), sender

    def recvmsg(self, size: int, ancillary_size: int = 0, flags: int = 0) -> tuple[bytes, list[Any], int, Any]:
        """There is never ancillary data."""
        asked = size
        if self.type == socket.SOCK_DGRAM:
            asked += 1  # this byte shows whether the datagram is cut
        data, sender = self.recvfrom(asked, flags)
        result_flags = _TRUNC if len(data) > size else 0
        return data[:size], [], result_flags, sender

    def recvmsg_into(self, buffers: Iterable[Any], ancillary_size: int = 0, flags: int = 0) -> tuple[Any, ...]:
        views = [memoryview(buffer).cast("B") for buffer in buffers]
        data, *others = self.recvmsg(sum(map(len, views)), ancillary_size, flags)
        rest = data
        for view in views:
            part = rest[: len(view)]
            view[: len(part)] = part
            rest = rest[len(part) :]
        return len(data), *others

    def sendmsg(self, buffers: Iterable[Any], ancillary: Any = (), flags: int = 0, address: Any = None) -> int:
        is_limited = self.type == socket.SOCK_STREAM and not self.getblocking()
        data = bytearray()
        for buffer in buffers:
            end = GATHERED_MAX - len(data) if is_limited else None
            data += memoryview(buffer).cast("B")[:end]
        if address is None:
            return self.send(data, flags)
        return self.sendto(data, flags, address)

    def detach(self) -> int:
        descriptor = self._descriptor
        self._descriptor = -1
        self.endpoint = CLOSED
        return descriptor

    def _real_close(self) -> None:
        self._stack.close(self.detach())

    def __del__(self) -> None:
        """The collector runs outside of the node, so only a socket that loses its last reference is closed."""
        stack = getattr(self, "_stack", None)  # `__init__` may have failed
        if running.node is not None and running.node.stack is stack:
            self._real_close()
