"""Reads and writes of one descriptor, its locks, and its closing.  Only a call that would block has to wait."""

from __future__ import annotations

import errno
import fcntl
import os
import select
import socket
import struct
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from harness.backends.simulator.lockstep.kernel.abi import (
    MICROSECOND,
    SECOND,
    TIME,
    Call,
    as_int,
    failure,
)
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
DONT_WAIT = int(socket.MSG_DONTWAIT)


@handles(Call.READ, Call.READV, Call.RECVFROM, Call.RECVMSG, Call.ACCEPT, Call.ACCEPT4)
def read(tree: Tree, thread: Thread) -> int:
    descriptor = thread.process.descriptor(as_int(thread.arguments[0]))
    if descriptor.kind is Kind.RANDOM and thread.number in (Call.READ, Call.READV):
        return sum(random_bytes(tree, thread, address, size) for address, size in _buffers(thread))
    if not _may_block(thread, descriptor):
        return KERNEL
    may_be_signalfd = descriptor.kind is Kind.OTHER
    is_readable = as_seen_by(tree, thread, descriptor.is_readable) if may_be_signalfd else descriptor.is_readable
    if is_readable() or (thread.number == Call.READ and thread.arguments[2] == 0):
        return KERNEL
    if may_be_signalfd:
        await_signalfds(tree, thread)
    return _wait(tree, thread, descriptor, is_readable, socket.SO_RCVTIMEO)


@handles(Call.WRITE, Call.WRITEV, Call.SENDTO, Call.SENDMSG)
def write(tree: Tree, thread: Thread) -> int:
    """A writable pipe or socket has room for PIPE_BUF bytes.  A longer write could block in its middle, so we do it."""
    descriptor = thread.process.descriptor(as_int(thread.arguments[0]))
    if not _may_block(thread, descriptor):
        return KERNEL
    if descriptor.is_writable():
        buffers = _buffers(thread)
        size = sum(length for _, length in buffers)
        if size <= select.PIPE_BUF or not _is_plain_stream(thread, descriptor):
            return KERNEL
        try:
            _write_what_fits(thread, descriptor, buffers)
        except ConnectionError:
            return _take_written(thread) or KERNEL  # which also raises SIGPIPE
        if thread.written == size:
            return _take_written(thread)
    return _wait(tree, thread, descriptor, descriptor.is_writable, socket.SO_SNDTIMEO)


def _may_block(thread: Thread, descriptor: Descriptor) -> bool:
    if descriptor.kind is Kind.FILE or not os.get_blocking(descriptor.fd):
        return False
    place = FLAGS_ARGUMENT.get(thread.number)
    return place is None or not thread.arguments[place] & DONT_WAIT


def _wait(tree: Tree, thread: Thread, descriptor: Descriptor, is_ready: Condition, timeout_option: int) -> int:
    scheduler = tree.scheduler
    if thread.deadline is not None:
        if thread.deadline <= scheduler.now():
            return _take_written(thread) or -errno.EAGAIN
    elif descriptor.kind is Kind.SOCKET:
        with _as_socket(descriptor) as ours:
            seconds, microseconds = TIME.unpack(ours.getsockopt(socket.SOL_SOCKET, timeout_option, TIME.size))
        if seconds or microseconds:
            thread.deadline = scheduler.now() + seconds * SECOND + microseconds * MICROSECOND
    thread.yields = 0
    interrupted = partial(_take_written, thread) if thread.written else None
    return scheduler.wait(thread, until=is_ready, watched=(descriptor,), interrupted=interrupted)


def _buffers(thread: Thread) -> list[tuple[int, int]]:
    """Return the address and the length of each buffer of the call."""
    _, address, count = thread.arguments[:3]
    if thread.number not in (Call.READV, Call.WRITEV, Call.SENDMSG):
        return [(address, count)]
    memory = thread.process.memory
    if thread.number == Call.SENDMSG:
        address, count, _ = MESSAGE.unpack(memory.read(address, MESSAGE.size))
    if not 0 <= as_int(count) <= VECTORS_MAX:
        raise failure(errno.EINVAL)
    return list(IO_VECTOR.iter_unpack(memory.read(address, as_int(count) * IO_VECTOR.size)))


def _is_plain_stream(thread: Thread, descriptor: Descriptor) -> bool:
    """Return whether the call's bytes can be written in pieces."""
    if descriptor.kind is not Kind.SOCKET:
        return descriptor.kind is Kind.PIPE
    if thread.number == Call.SENDMSG:
        _, _, control_bytes = MESSAGE.unpack(thread.process.memory.read(thread.arguments[1], MESSAGE.size))
        if control_bytes:
            return False
    with _as_socket(descriptor) as ours:
        return ours.type == socket.SOCK_STREAM


def _write_what_fits(thread: Thread, descriptor: Descriptor, buffers: list[tuple[int, int]]) -> None:
    os.set_blocking(descriptor.fd, False)  # the program shares this flag, but none of its threads runs now
    try:
        end = 0
        for address, length in buffers:
            end += length
            while (rest := end - thread.written) > 0:
                piece = thread.process.memory.read(address + length - rest, min(rest, PIECE_BYTES))
                thread.written += os.write(descriptor.fd, piece)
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
