"""What a read or a write of a socket has in the program's memory: buffers, an address, and control data."""

from __future__ import annotations

import errno
import struct
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from harness.backends.simulator.lockstep.kernel.abi import INT, LONG, Call, as_int, failure
from harness.backends.simulator.lockstep.kernel.calls.streams import IO_VECTOR, VECTORS_MAX, pieces_of
from harness.backends.simulator.lockstep.kernel.machine.addresses import write_address
from harness.backends.simulator.lockstep.kernel.machine.socket_table import (
    CONTROL_TRUNCATED,
    DONT_WAIT,
    RWF_NOWAIT,
    check_message_flags,
)
from harness.backends.simulator.lockstep.kernel.memory import Memory
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.tcpip.addresses import Shown
from harness.backends.simulator.tcpip.inet import Option

HEADER = struct.Struct("<Qi4xQQQQ")  # a msghdr: the place and the size of its address, its vectors and its control data
ADDRESS_SIZE_AT, CONTROL_SIZE_AT = 8, 40  # the flags follow the latter
TRANSFERRED_AT, ROW_BYTES = 56, 64
"""Of an mmsghdr, which begins with a msghdr."""
CONTROL = struct.Struct("<Qii")  # a cmsghdr: its size with the value, its level and its type
CONTROL_BYTES_MAX = 1 << 17

SENDS = (Call.WRITE, Call.WRITEV, Call.PWRITEV2, Call.SENDTO, Call.SENDMSG, Call.SENDMMSG)
RECEIVES = (Call.READ, Call.READV, Call.PREADV2, Call.RECVFROM, Call.RECVMSG, Call.RECVMMSG)
PLAIN = frozenset({Call.READ, Call.WRITE})
WITH_ROWS = frozenset({Call.SENDMMSG, Call.RECVMMSG})
WITH_HEADER = frozenset({Call.SENDMSG, Call.RECVMSG, *WITH_ROWS})
WITH_ADDRESS = frozenset({Call.SENDTO, Call.RECVFROM})
WITH_OFFSET = frozenset({Call.PREADV2, Call.PWRITEV2})
NO_OFFSET = (1 << 64) - 1


@dataclass(slots=True)
class Message:
    """`buffers` has the address and the length of each, and `size` their sum.

    `header_at` is 0 for a call without a msghdr.  `address_size` is a pointer in `recvfrom`.
    """

    memory: Memory
    buffers: list[tuple[int, int]]
    size: int
    flags: int = 0
    address_at: int = 0
    address_size: int = 0
    header_at: int = 0
    control_at: int = 0
    control_size: int = 0

    def read(self, start: int, size: int) -> bytes:
        """Return at most `size` bytes of the buffers, from the byte `start` on."""
        if len(self.buffers) == 1:  # the usual case, kept short
            size = min(size, self.size - start)
            return self.memory.read(self.buffers[0][0] + start, size) if size > 0 else b""
        return b"".join([self.memory.read(at, length) for at, length in pieces_of(self.buffers, start, size)])

    def write(self, start: int, data: bytes) -> None:
        """What does not fit into the buffers is left out."""
        copied = 0
        for at, length in pieces_of(self.buffers, start, len(data)):
            self.memory.write(at, data[copied : copied + length])
            copied += length

    def controls(self) -> Iterator[tuple[Option, bytes]]:
        if self.control_size > CONTROL_BYTES_MAX:
            raise failure(errno.ENOBUFS)
        rest = self.memory.read(self.control_at, self.control_size) if self.control_size else b""
        while len(rest) >= CONTROL.size:
            size, level, kind = CONTROL.unpack_from(rest)
            if not CONTROL.size <= size <= len(rest):
                raise failure(errno.EINVAL)
            yield (level, kind), rest[CONTROL.size : size]
            rest = rest[_aligned(size) :]

    def describe(self, sender: Shown | None, flags: int = 0, controls: Iterable[tuple[Option, bytes]] = ()) -> None:
        """Tell the program about what it has received."""
        memory = self.memory
        if self.address_at:
            size_at = self.header_at + ADDRESS_SIZE_AT if self.header_at else self.address_size
            if sender is None:
                memory.write(size_at, INT.pack(0))
            else:
                write_address(memory, self.address_at, size_at, sender)
        if not self.header_at:
            return
        packed = b""
        for (level, kind), value in controls:
            size = CONTROL.size + len(value)
            if len(packed) + size > self.control_size:
                flags |= CONTROL_TRUNCATED
            else:
                packed += (CONTROL.pack(size, level, kind) + value).ljust(_aligned(size), b"\0")
        packed = packed[: self.control_size]
        if packed:
            memory.write(self.control_at, packed)
        memory.write(self.header_at + CONTROL_SIZE_AT, LONG.pack(len(packed)) + INT.pack(flags))

    def tell_size(self, size: int) -> None:
        """For a row of `sendmmsg` or `recvmmsg`."""
        self.memory.write(self.header_at + TRANSFERRED_AT, INT.pack(size))


def message_of(thread: Thread, row: int = 0) -> Message:
    """Raises OSError, or Stuck for a flag that is refused."""
    number, memory = thread.number, thread.process.memory
    _, at, count, fourth, fifth, sixth = thread.arguments
    if number in PLAIN:
        return Message(memory, [(at, count)], count)
    if number in WITH_ADDRESS:
        return Message(memory, [(at, count)], count, check_message_flags(fourth), fifth, sixth)
    if number in WITH_HEADER:
        flags = check_message_flags(fourth if number in WITH_ROWS else count)
        at += row * ROW_BYTES
        address_at, address_size, vectors_at, vectors, *control = HEADER.unpack(memory.read(at, HEADER.size))
        if vectors > VECTORS_MAX:
            raise failure(errno.EMSGSIZE)
        buffers, size = _buffers(memory, vectors_at, vectors)
        return Message(memory, buffers, size, flags, address_at if address_size else 0, address_size, at, *control)
    flags = 0
    if number in WITH_OFFSET:
        if fourth != NO_OFFSET:
            raise failure(errno.ESPIPE)
        if sixth & RWF_NOWAIT:
            flags = DONT_WAIT
    buffers, size = _buffers(memory, at, as_int(count))
    return Message(memory, buffers, size, flags)


def _buffers(memory: Memory, at: int, count: int) -> tuple[list[tuple[int, int]], int]:
    if not 0 <= count <= VECTORS_MAX:
        raise failure(errno.EINVAL)
    buffers = list(IO_VECTOR.iter_unpack(memory.read(at, count * IO_VECTOR.size)))
    return buffers, sum(length for _, length in buffers)


def _aligned(size: int) -> int:
    return size + -size % LONG.size
