"""Reads and writes of one descriptor, its locks, and its closing.  Only a call that would block has to wait."""

from __future__ import annotations

import errno
import fcntl
import os
import select
import socket
import struct
import termios
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from harness.backends.simulator.lockstep.kernel.abi import (
    INT,
    MICROSECOND,
    SECOND,
    TIME,
    Call,
    as_int,
    failure,
)
from harness.backends.simulator.lockstep.kernel.calls import netlink
from harness.backends.simulator.lockstep.kernel.calls.facts import random_bytes
from harness.backends.simulator.lockstep.kernel.calls.signalfds import as_seen_by, await_signalfds
from harness.backends.simulator.lockstep.kernel.calls.table import handles
from harness.backends.simulator.lockstep.kernel.process import Condition, Descriptor, Kind, Thread
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.tree import Tree

IO_VECTOR = struct.Struct("<QQ")  # address, length
MESSAGE = struct.Struct("<16xQQ8xQ")  # of a msghdr: its vectors, their number, and the length of its control data
VECTORS_MAX = 1024
PIECE_BYTES = 1 << 16

FLAGS_ARGUMENT: dict[int, int] = {Call.RECVFROM: 3, Call.RECVMSG: 2, Call.SENDTO: 3, Call.SENDMSG: 2}
DONT_WAIT, WAIT_FOR_ALL, PEEK = int(socket.MSG_DONTWAIT), int(socket.MSG_WAITALL), int(socket.MSG_PEEK)


@handles(Call.READ, Call.READV, Call.RECVFROM, Call.RECVMSG, Call.ACCEPT, Call.ACCEPT4)
def read(tree: Tree, thread: Thread) -> int:
    descriptor = thread.process.descriptor(as_int(thread.arguments[0]))
    if descriptor.kind == Kind.RANDOM and thread.number in (Call.READ, Call.READV):
        return sum(random_bytes(tree, thread, address, size) for address, size in buffers_of(thread))
    if descriptor.netlink_datagrams is not None:
        answer = _read_netlink(thread, descriptor, descriptor.netlink_datagrams)
        if answer is not None:
            return answer
    if not _may_block(thread, descriptor):
        return KERNEL
    if _waits_for_all(thread, descriptor):
        return _read_all(tree, thread, descriptor)
    may_be_signalfd = descriptor.kind == Kind.OTHER
    is_readable = as_seen_by(tree, thread, descriptor.is_readable) if may_be_signalfd else descriptor.is_readable
    if is_readable() or (thread.number == Call.READ and thread.arguments[2] == 0):
        return KERNEL
    if may_be_signalfd:
        await_signalfds(tree, thread)
    return _wait(tree, thread, descriptor, is_readable, socket.SO_RCVTIMEO)


def _read_netlink(thread: Thread, descriptor: Descriptor, unread: list[bytes]) -> int | None:
    if thread.number in (Call.ACCEPT, Call.ACCEPT4):
        return None
    flags = as_int(thread.arguments[FLAGS_ARGUMENT[thread.number]]) if thread.number in FLAGS_ARGUMENT else 0
    with _as_socket(descriptor) as ours:
        if not netlink.is_for_routes(ours):
            descriptor.netlink_datagrams = None
            return None
        datagram = netlink.next_datagram(ours, unread, flags)
    if datagram is None:
        return None
    done = 0
    for address, size in pieces_of(buffers_of(thread), 0, len(datagram)):
        thread.process.memory.write(address, datagram[done : done + size])
        done += size
    netlink.tell_sender(thread, is_truncated=done < len(datagram))
    return len(datagram) if flags & socket.MSG_TRUNC else done


def _waits_for_all(thread: Thread, descriptor: Descriptor) -> bool:
    if thread.number != Call.RECVFROM or thread.arguments[3] & (WAIT_FOR_ALL | PEEK) != WAIT_FOR_ALL:
        return False
    return descriptor.kind == Kind.SOCKET and _is_plain_stream(thread, descriptor)


def _read_all(tree: Tree, thread: Thread, descriptor: Descriptor) -> int:
    """With MSG_WAITALL, a read could block in its middle, so we do it."""
    _, address, size = thread.arguments[:3]
    if not thread.written and _queued_bytes(descriptor, termios.FIONREAD) >= size:
        return KERNEL
    while descriptor.is_readable():
        if not _queued_bytes(descriptor, termios.FIONREAD):  # the end of the stream, or an error
            return _take_written(thread) or KERNEL
        piece = os.read(descriptor.fd, min(size - thread.written, PIECE_BYTES))
        thread.process.memory.write(address + thread.written, piece)
        thread.written += len(piece)
        if thread.written == size:
            return _take_written(thread)
    return _wait(tree, thread, descriptor, descriptor.is_readable, socket.SO_RCVTIMEO)


def _queued_bytes(descriptor: Descriptor, request: int) -> int:
    return int(INT.unpack(fcntl.ioctl(descriptor.fd, request, bytes(INT.size)))[0])


@handles(Call.WRITE, Call.WRITEV, Call.SENDTO, Call.SENDMSG)
def write(tree: Tree, thread: Thread) -> int:
    """A writable pipe or socket has room for PIPE_BUF bytes.  A longer write could block in its middle, so we do it."""
    descriptor = thread.process.descriptor(as_int(thread.arguments[0]))
    if not _may_block(thread, descriptor):
        return KERNEL
    has_room = descriptor.is_writable() or _has_room_left(descriptor)
    if has_room and thread.number == Call.WRITE and thread.arguments[2] <= select.PIPE_BUF:  # as for a line of a log
        return KERNEL
    if has_room or descriptor.kind == Kind.PIPE:  # the last page of a pipe may have room, too
        buffers = buffers_of(thread)
        size = sum(length for _, length in buffers)
        if has_room and (size <= select.PIPE_BUF or not _is_plain_stream(thread, descriptor)):
            return KERNEL
        try:
            _write_what_fits(thread, descriptor, buffers)
        except ConnectionError:
            return _take_written(thread) or KERNEL  # which also raises SIGPIPE
        if thread.written == size:
            return _take_written(thread)
    return _wait(tree, thread, descriptor, descriptor.is_writable, socket.SO_SNDTIMEO)


def _has_room_left(descriptor: Descriptor) -> bool:
    """A Unix socket counts as writable only up to a quarter of its buffer.  But a write waits only if that is full."""
    if descriptor.kind != Kind.SOCKET:
        return False
    with _as_socket(descriptor) as ours:
        if ours.family != socket.AF_UNIX:
            return False
        try:
            has_named_peer = bool(ours.getpeername())
        except OSError:
            return False
        if has_named_peer and ours.type != socket.SOCK_STREAM:  # its queue has a limit of its own
            return False
        return _queued_bytes(descriptor, termios.TIOCOUTQ) + 1 < ours.getsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF)


def _may_block(thread: Thread, descriptor: Descriptor) -> bool:
    if descriptor.kind == Kind.FILE or not os.get_blocking(descriptor.fd):
        return False
    place = FLAGS_ARGUMENT.get(thread.number)
    return place is None or not thread.arguments[place] & DONT_WAIT


def _wait(tree: Tree, thread: Thread, descriptor: Descriptor, is_ready: Condition, timeout_option: int) -> int:
    scheduler = tree.scheduler
    if thread.deadline is not None:
        if thread.deadline <= scheduler.now():
            return _take_written(thread) or -errno.EAGAIN
    elif descriptor.kind == Kind.SOCKET:
        with _as_socket(descriptor) as ours:
            seconds, microseconds = TIME.unpack(ours.getsockopt(socket.SOL_SOCKET, timeout_option, TIME.size))
        if seconds or microseconds:
            thread.deadline = scheduler.now() + seconds * SECOND + microseconds * MICROSECOND
    thread.yields = 0
    interrupted = partial(_take_written, thread) if thread.written else None
    return scheduler.wait(thread, until=is_ready, watched=(descriptor,), interrupted=interrupted)


def buffers_of(thread: Thread) -> list[tuple[int, int]]:
    """Return the address and the length of each buffer of the call."""
    _, address, count = thread.arguments[:3]
    if thread.number not in (Call.READV, Call.WRITEV, Call.PWRITEV2, Call.SENDMSG, Call.RECVMSG):
        return [(address, count)]
    memory = thread.process.memory
    if thread.number in (Call.SENDMSG, Call.RECVMSG):
        address, count, _ = MESSAGE.unpack(memory.read(address, MESSAGE.size))
    if not 0 <= as_int(count) <= VECTORS_MAX:
        raise failure(errno.EINVAL)
    return list(IO_VECTOR.iter_unpack(memory.read(address, as_int(count) * IO_VECTOR.size)))


def pieces_of(buffers: list[tuple[int, int]], start: int, size: int) -> Iterator[tuple[int, int]]:
    """Yield the addresses and lengths of at most `size` bytes of the buffers, from their byte `start` on."""
    for address, length in buffers:
        taken = min(length - start, size)
        if taken > 0:
            yield address + start, taken
            size -= taken
        start = max(start - length, 0)


def _is_plain_stream(thread: Thread, descriptor: Descriptor) -> bool:
    """Return whether the call's bytes can be written in pieces."""
    if descriptor.kind != Kind.SOCKET:
        return descriptor.kind == Kind.PIPE
    if thread.number == Call.SENDMSG:
        _, _, control_bytes = MESSAGE.unpack(thread.process.memory.read(thread.arguments[1], MESSAGE.size))
        if control_bytes:
            return False
    with _as_socket(descriptor) as ours:
        return ours.type == socket.SOCK_STREAM


def _write_what_fits(thread: Thread, descriptor: Descriptor, buffers: list[tuple[int, int]]) -> None:
    os.set_blocking(descriptor.fd, False)  # the program shares this flag, but none of its threads runs now
    try:
        memory = thread.process.memory
        while pieces := [memory.read(*piece) for piece in pieces_of(buffers, thread.written, PIECE_BYTES)]:
            thread.written += os.write(descriptor.fd, b"".join(pieces))
    except BlockingIOError:
        pass
    finally:
        os.set_blocking(descriptor.fd, True)


def _take_written(thread: Thread) -> int:
    written, thread.written = thread.written, 0
    return written


@contextmanager
def _as_socket(descriptor: Descriptor) -> Iterator[socket.socket]:
    ours = socket.socket(fileno=descriptor.fd)
    try:
        yield ours
    finally:
        ours.detach()


@handles(Call.FLOCK)
def flock(tree: Tree, thread: Thread) -> int:
    """Such a lock belongs to the open file, so we can take it for the program."""
    number, operation = map(as_int, thread.arguments[:2])
    if operation & (fcntl.LOCK_NB | fcntl.LOCK_UN):
        return KERNEL
    descriptor = thread.process.descriptor(number)

    def try_to_lock() -> bool:
        try:
            fcntl.flock(descriptor.fd, operation | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
        return True

    if try_to_lock():
        return 0
    return tree.scheduler.wait(thread, until=try_to_lock, watched=(descriptor,))


@handles(Call.CLOSE)
def close(tree: Tree, thread: Thread) -> int:
    tree.forget_descriptor(thread.process, as_int(thread.arguments[0]))
    return KERNEL


@handles(Call.DUP2, Call.DUP3)
def dup2(tree: Tree, thread: Thread) -> int:
    tree.forget_descriptor(thread.process, as_int(thread.arguments[1]))
    return KERNEL


@handles(Call.CLOSE_RANGE)
def close_range(tree: Tree, thread: Thread) -> int:
    first = as_int(thread.arguments[0])
    for number in [number for number in thread.process.descriptors if number >= first]:
        tree.forget_descriptor(thread.process, number)  # to forget too many does no harm
    return KERNEL
