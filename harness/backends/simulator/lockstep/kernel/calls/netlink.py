"""The lists of interfaces, addresses and routes that a program asks the kernel for (rtnetlink(7)).

Each release of Linux adds attributes to them, and divides them into datagrams in its own way.  So the number of a
program's reads would depend on the kernel.  We take the whole list, leave out the newer attributes, and divide it anew.

The kernel's last datagram stays in the socket until the program has read our last one, so `poll` works.
"""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from harness.backends.simulator.lockstep.kernel.abi import INT, LONG, Call
from harness.backends.simulator.lockstep.kernel.process import Thread

HEADER = struct.Struct("<IHH8x")  # the length, the type and the flags of a message
ATTRIBUTE = struct.Struct("<HH")  # its length and its type
ALIGNMENT = 4
DONE, NEW_LINK, NEW_ADDRESS = 3, 16, 20
PART_OF_A_LIST = 2
DATAGRAM_BYTES, REAL_BYTES_MAX = 4096, 1 << 16
AF_NETLINK, NETLINK_ROUTE = 16, 0
KERNELS_ADDRESS = struct.pack("<H10x", AF_NETLINK)
NAME_LENGTH_AT, CONTROL_LENGTH_AT = 8, 40
"""In a msghdr.  Its flags follow the second."""


class Kept(NamedTuple):
    fixed_bytes: int
    attributes: tuple[int, ...]


KEPT = {
    # IFLA_ADDRESS, BROADCAST, IFNAME, MTU, LINK, STATS, MASTER, TXQLEN, OPERSTATE, LINKMODE, GROUP, CARRIER
    NEW_LINK: Kept(16, (1, 2, 3, 4, 5, 7, 10, 13, 16, 17, 27, 33)),
    # IFA_ADDRESS, LOCAL, LABEL, BROADCAST, FLAGS
    NEW_ADDRESS: Kept(8, (1, 2, 3, 4, 8)),
}


def is_for_routes(ours: socket.socket) -> bool:
    return (ours.family, ours.proto) == (AF_NETLINK, NETLINK_ROUTE)


def next_datagram(ours: socket.socket, unread: list[bytes], flags: int) -> bytes | None:
    """`unread` has the rest of the present list.  Return None if the socket has no list."""
    if not unread:
        unread += _divided(_take_list(ours))
    if not unread:
        return None
    if flags & socket.MSG_PEEK:
        return unread[0]
    if len(unread) == 1:
        _receive(ours)
    return unread.pop(0)


def tell_sender(thread: Thread, *, is_truncated: bool) -> None:
    memory = thread.process.memory
    address_at = length_at = 0
    if thread.number == Call.RECVFROM:
        address_at, length_at = thread.arguments[4:6]
    elif thread.number == Call.RECVMSG:
        message_at = thread.arguments[1]
        (address_at,) = LONG.unpack(memory.read(message_at, LONG.size))
        length_at = message_at + NAME_LENGTH_AT
        memory.write(message_at + CONTROL_LENGTH_AT, LONG.pack(0) + INT.pack(socket.MSG_TRUNC if is_truncated else 0))
    if address_at:
        (capacity,) = INT.unpack(memory.read(length_at, INT.size))
        memory.write(address_at, KERNELS_ADDRESS[: max(capacity, 0)])
        memory.write(length_at, INT.pack(len(KERNELS_ADDRESS)))


def _receive(ours: socket.socket, flags: int = 0) -> bytes:
    with suppress(OSError):
        return ours.recv(REAL_BYTES_MAX, flags | socket.MSG_DONTWAIT)
    return b""


def _take_list(ours: socket.socket) -> Iterator[tuple[int, bytes]]:
    """The kernel makes the next datagram of a list during the read of the one before, so we never wait."""
    while datagram := _receive(ours, socket.MSG_PEEK):
        if len(datagram) < HEADER.size or not HEADER.unpack_from(datagram)[2] & PART_OF_A_LIST:
            return
        for kind, message in _records(datagram, HEADER):
            yield kind, message
            if kind == DONE:
                return
        _receive(ours)


def _divided(messages: Iterator[tuple[int, bytes]]) -> list[bytes]:
    """The end of a list gets a datagram of its own, as older programs expect."""
    datagrams: list[bytes] = []
    for kind, real in messages:
        message = _shortened(real, KEPT[kind]) if kind in KEPT else real
        if not datagrams or kind == DONE or len(datagrams[-1]) + len(message) > DATAGRAM_BYTES:
            datagrams.append(message)
        else:
            datagrams[-1] += message
    return datagrams


def _shortened(message: bytes, kept: Kept) -> bytes:
    start = HEADER.size + kept.fixed_bytes
    attributes = dict(_records(message[start:], ATTRIBUTE))
    after_length = message[INT.size : start] + b"".join(attributes.get(kind, b"") for kind in kept.attributes)
    return INT.pack(INT.size + len(after_length)) + after_length


def _records(content: bytes, head: struct.Struct) -> Iterator[tuple[int, bytes]]:
    """Yield the type and all bytes of each message or attribute."""
    while len(content) >= head.size:
        length, kind = head.unpack_from(content)[:2]
        end = max(length + -length % ALIGNMENT, head.size)
        yield kind, content[:end]
        content = content[end:]
