"""UDP sockets on the event loop.  They read many datagrams each time the loop wakes up.

Errors of single datagrams raise no exception.  A datagram that the kernel refuses is lost, and counted as `unsent`.

A socket on 0.0.0.0 or [::] must answer from the address that was dialled.  The kernel would choose the source by its
routes, and the dialler, or a firewall, would drop an answer from another address.  So such a socket reads each
datagram's destination (IP_PKTINFO in ip(7), and RFC 3542), and gives it back as the source.  Where the system does not
tell the destination, the kernel chooses.
"""

from __future__ import annotations

import asyncio
import socket
import struct
import sys
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial

from knhk_mesh.transport.carrier import Address, family_of
from knhk_mesh.transport.listening import is_wildcard

Ancillary = Sequence[tuple[int, int, bytes]]
"""The control messages of `recvmsg` and `sendmsg`: level, type and data."""
Datagram = tuple[bytes, Address, Ancillary]
"""The data, the sender, and what `DatagramSocket.answering` needs."""
Send = Callable[[bytes, Address], None]

DRAIN_MAX = 32
RECEIVE_BYTES = 2048
"""More than the size of any valid datagram.  A longer one is cut off, and counts as garbage."""
ANCILLARY_BYTES = 64
SOCKET_BUFFER_BYTES = 4 * 1024 * 1024

IP_PKTINFO: int | None = getattr(socket, "IP_PKTINFO", {"linux": 8, "darwin": 26}.get(sys.platform))
"""Python has this name only since 3.12."""
IPV6_RECVPKTINFO: int | None = getattr(socket, "IPV6_RECVPKTINFO", None)
IPV6_PKTINFO: int | None = getattr(socket, "IPV6_PKTINFO", None)
_IN_PKTINFO = struct.Struct("I4s4s")  # the interface, the source for an answer, the destination
_IN6_PKTINFO = struct.Struct("16sI")  # the address, the interface


class DatagramSocket:
    """Owns the non-blocking UDP socket `made`, and calls `readable` with up to DRAIN_MAX received datagrams.

    `bounced` gets the error if the socket is connected, and an ICMP message says that a datagram has not arrived.
    """

    def __init__(
        self,
        made: socket.socket,
        counters: Counter[str],
        readable: Callable[[list[Datagram]], None],
        bounced: Callable[[OSError], None] = lambda error: None,
    ) -> None:
        self.address: Address = made.getsockname()
        self._counters = counters
        self._give = readable
        self._bounced = bounced
        self._loop = asyncio.get_running_loop()
        self._socket: socket.socket | None = made
        for option in (socket.SO_RCVBUF, socket.SO_SNDBUF):
            with suppress(OSError):
                made.setsockopt(socket.SOL_SOCKET, option, SOCKET_BUFFER_BYTES)
        self._reads_destinations = is_wildcard(self.address[0]) and _ask_for_destinations(made)
        self._loop.add_reader(made, self._readable)

    def _readable(self) -> None:
        source = self._socket
        if source is None:
            return
        found: list[Datagram] = []
        bounce: OSError | None = None
        for _ in range(DRAIN_MAX):
            try:
                found.append(self._receive(source))
            except BlockingIOError:
                break
            except OSError as error:
                bounce = error
        if found:
            self._give(found)
        elif bounce is not None:
            self._bounced(bounce)

    def _receive(self, source: socket.socket) -> Datagram:
        if self._reads_destinations:
            data, ancillary, _, sender = source.recvmsg(RECEIVE_BYTES, ANCILLARY_BYTES)
            return data, sender, ancillary
        data, sender = source.recvfrom(RECEIVE_BYTES)
        return data, sender, ()

    def answering(self, received: Ancillary) -> Send:
        """A function that sends from the address to which a datagram with these control messages has come."""
        source = _source_for_answer(received)
        return partial(self._send_from, source) if source else self._send_to

    def _send_from(self, source: Ancillary, data: bytes, address: Address) -> None:
        if self._socket is not None:
            try:
                self._socket.sendmsg([data], source, 0, address)
            except OSError:  # the system may not let a program choose the source
                self._send_to(data, address)

    def _send_to(self, data: bytes, address: Address) -> None:
        if self._socket is not None:
            try:
                self._socket.sendto(data, address)
            except OSError:
                self._counters["unsent"] += 1

    def send_to_peer(self, data: bytes, _: Address) -> None:
        """Send a datagram from a connected socket.  An error is only counted."""
        if self._socket is not None:
            try:
                self._socket.send(data)
            except OSError:
                self._counters["unsent"] += 1

    def close(self) -> None:
        """Close the socket.  It may be called repeatedly."""
        if self._socket is not None:
            self._loop.remove_reader(self._socket)
            self._socket.close()
            self._socket = None


def connected_socket(address: Address) -> socket.socket:
    """A non-blocking UDP socket that exchanges datagrams only with `address`.  Raises OSError."""
    made = socket.socket(family_of(address), socket.SOCK_DGRAM)
    try:
        made.setblocking(False)
        made.connect(address)
    except OSError:
        made.close()
        raise
    return made


def _ask_for_destinations(made: socket.socket) -> bool:
    """Let `recvmsg` tell the destination of each datagram.  False if this system cannot."""
    is_ipv4 = made.family == socket.AF_INET
    level, option = (socket.IPPROTO_IP, IP_PKTINFO) if is_ipv4 else (socket.IPPROTO_IPV6, IPV6_RECVPKTINFO)
    if option is None or not hasattr(made, "recvmsg"):
        return False
    try:
        made.setsockopt(level, option, 1)
    except OSError:
        return False
    return True


def _source_for_answer(received: Ancillary) -> Ancillary:
    """The control message that makes the received destination the source.  The routes choose the interface."""
    for level, kind, data in received:
        if (level, kind, len(data)) == (socket.IPPROTO_IP, IP_PKTINFO, _IN_PKTINFO.size):
            _, _, destination = _IN_PKTINFO.unpack(data)
            return [(level, kind, _IN_PKTINFO.pack(0, destination, bytes(4)))]
        if (level, kind, len(data)) == (socket.IPPROTO_IPV6, IPV6_PKTINFO, _IN6_PKTINFO.size):
            destination, interface = _IN6_PKTINFO.unpack(data)
            is_link_local = destination.startswith(b"\xfe\x80")  # such an address is valid only on its interface
            return [(level, kind, _IN6_PKTINFO.pack(destination, interface if is_link_local else 0))]
    return ()
