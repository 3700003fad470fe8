"""Reads and writes of a TCP socket, `sendfile` and `splice`.  We copy between the program and the connection.

A write is only queued.  `Sockets` pushes it when the program waits, so that no peer gets it before the time that the
program has read from its clock.  `sendmmsg` and `recvmmsg` transfer one message at a time, as Linux may.
"""

from __future__ import annotations

import errno
import fcntl
import os
import select
import signal
from collections.abc import Callable
from functools import partial
from typing import cast

from harness.backends.simulator.lockstep.kernel.abi import LONG, Call, as_int, failure, system_call
from harness.backends.simulator.lockstep.kernel.calls.signals import deliver_signals
from harness.backends.simulator.lockstep.kernel.machine.messages import WITH_ROWS, Message, message_of
from harness.backends.simulator.lockstep.kernel.machine.socket_call import SocketCall
from harness.backends.simulator.lockstep.kernel.machine.socket_table import (
    ERROR_QUEUE,
    LOW_WATER,
    NO_SIGNAL,
    OUT_OF_BAND,
    PEEK,
    RECEIVE_TIMEOUT,
    SEND_TIMEOUT,
    SPLICE_F_NONBLOCK,
    TRUNCATED,
    WAIT_FOR_ALL,
)
from harness.backends.simulator.lockstep.kernel.process import Condition, Descriptor, Kind
from harness.backends.simulator.lockstep.kernel.scheduler import WAITS
from harness.backends.simulator.lockstep.kernel.stuck import refuse
from harness.backends.simulator.tcpip.streams import StreamEndpoint

Source = Callable[[int], bytes]
"""Returns at most so many of the next bytes, and none at the end."""


def send(call: SocketCall) -> int:
    thread = call.thread
    message = message_of(thread)
    if message.flags & OUT_OF_BAND:
        raise refuse("urgent data of TCP (MSG_OOB)")
    result = _send(call, message.size, lambda size: message.read(thread.written, size), message.flags)
    return _as_row(call, message, result)


def _send(call: SocketCall, size: int, source: Source, flags: int = 0) -> int:
    thread, pair = call.thread, call.pair
    endpoint = cast(StreamEndpoint, pair.endpoint)
    if thread.written and endpoint.failed():  # the next call gets the error
        return thread.written
    try:
        endpoint.send(b"", 0)  # raises all that a write can
    except BlockingIOError:
        return call.wait(pair.is_writable, SEND_TIMEOUT, flags) if size else 0
    except BrokenPipeError:
        return thread.written or _broken_pipe(call, flags)
    connection = endpoint.connection
    assert connection is not None
    wanted = min(size - thread.written, connection.send_window)
    data = source(wanted)
    connection.queue(data)
    thread.written += len(data)
    if thread.written == size or len(data) < wanted:
        return thread.written
    return call.wait(pair.is_writable, SEND_TIMEOUT, flags)


def _broken_pipe(call: SocketCall, flags: int) -> int:
    tree, thread = call.tree, call.thread
    if flags & NO_SIGNAL:
        return -errno.EPIPE
    system_call(Call.TGKILL, thread.process.pid, thread.tid, signal.SIGPIPE)
    tree.signalled[thread.process] = None
    deliver_signals(tree)
    return WAITS if thread.process.has_ended or tree.ending else -errno.EPIPE


def read(call: SocketCall) -> int:
    """Does what `receive` would for the call `read`.  Most calls of a server are its two usual cases, kept short."""
    thread, pair = call.thread, call.pair
    _, address, size, _, _, _ = thread.arguments
    endpoint = cast(StreamEndpoint, pair.endpoint)
    connection = endpoint.connection
    if connection is None or not size or thread.written or LOW_WATER in pair.options:
        return receive(call)
    if connection.received:
        thread.process.memory.write(address, connection.received[:size])
        return len(connection.read(size))  # only now, because a bad buffer must lose nothing
    if not endpoint.readable():
        return call.wait(endpoint.readable, RECEIVE_TIMEOUT)
    return receive(call)


def receive(call: SocketCall) -> int:
    message = message_of(call.thread)
    if message.flags & ERROR_QUEUE:
        return -errno.EAGAIN
    if message.flags & OUT_OF_BAND:
        return -errno.EINVAL
    if not message.size and call.thread.number in (Call.READ, Call.READV):
        return 0
    result = _peek(call, message) if message.flags & PEEK else _receive(call, message)
    if result >= 0:
        message.describe(None)
    return _as_row(call, message, result)


def _receive(call: SocketCall, message: Message) -> int:
    thread, endpoint = call.thread, call.pair.endpoint
    if thread.written and endpoint.ended() and not _unread_bytes(call):  # the next call gets the error
        return thread.written
    try:
        data = endpoint.recv(message.size - thread.written, PEEK)
    except BlockingIOError:
        return call.wait(endpoint.readable, RECEIVE_TIMEOUT, message.flags)
    if not message.flags & TRUNCATED:
        message.write(thread.written, data)
    if data:
        endpoint.recv(len(data), 0)  # only now, because a bad buffer must lose nothing
    thread.written += len(data)
    if thread.written < _needed(call, message) and not endpoint.ended():
        return call.wait(endpoint.readable, RECEIVE_TIMEOUT, message.flags)
    return thread.written


def _peek(call: SocketCall, message: Message) -> int:
    endpoint = call.pair.endpoint
    needed = _needed(call, message)

    def has_enough() -> object:
        return endpoint.peer is None or endpoint.ended() or _unread_bytes(call) >= needed

    if not has_enough() and call.wait(has_enough, RECEIVE_TIMEOUT, message.flags) == WAITS:
        return WAITS
    data = endpoint.recv(message.size, PEEK)
    if not message.flags & TRUNCATED:
        message.write(0, data)
    return len(data)


def _needed(call: SocketCall, message: Message) -> int:
    """Return the number of bytes that a read waits for."""
    return message.size if message.flags & WAIT_FOR_ALL else min(message.size, call.pair.low_water())


def _unread_bytes(call: SocketCall) -> int:
    connection = cast(StreamEndpoint, call.pair.endpoint).connection
    return len(connection.received) if connection else 0


def _as_row(call: SocketCall, message: Message, result: int) -> int:
    if result < 0 or call.thread.number not in WITH_ROWS:
        return result
    message.tell_size(result)
    return 1


def send_file(call: SocketCall) -> int:
    process = call.thread.process
    _, number, offset_at, size = call.thread.arguments[:4]
    file = process.descriptor(as_int(number))
    if file.kind in (Kind.PIPE, Kind.SOCKET, Kind.RANDOM):
        return -errno.EINVAL

    def read_file(size: int) -> bytes:
        if not offset_at:
            return os.read(file.fd, size)  # our copy shares the position
        (offset,) = LONG.unpack(process.memory.read(offset_at, LONG.size))
        data = os.pread(file.fd, size, offset)
        process.memory.write(offset_at, LONG.pack(offset + len(data)))
        return data

    return _send(call, size, read_file)


def splice_from_pipe(call: SocketCall) -> int:
    """One call moves what the pipe has and the connection can take at once."""
    pipe, size, flags = _pipe_of(call, call.thread.arguments[0])
    if not size:
        return 0
    if not pipe.is_readable():
        return _wait_for_pipe(call, pipe, pipe.is_readable, flags)
    connection = cast(StreamEndpoint, call.pair.endpoint).connection
    if connection is not None and connection.send_window > 0:
        size = min(size, connection.send_window)
    return _send(call, size, partial(os.read, pipe.fd))


def splice_to_pipe(call: SocketCall) -> int:
    pipe, size, flags = _pipe_of(call, call.thread.arguments[2])
    endpoint = call.pair.endpoint
    if not size:
        return 0
    events = cast(list[tuple[int, int]], pipe.is_writable())
    if not events:
        return _wait_for_pipe(call, pipe, pipe.is_writable, flags)
    if events[0][1] & select.POLLERR:
        return _broken_pipe(call, 0)
    try:
        data = endpoint.recv(size, PEEK)
    except BlockingIOError:
        return call.wait(endpoint.readable, RECEIVE_TIMEOUT)
    if not data:
        return 0
    status = fcntl.fcntl(pipe.fd, fcntl.F_GETFL)
    fcntl.fcntl(pipe.fd, fcntl.F_SETFL, status | os.O_NONBLOCK)  # the program shares this flag, but does not run now
    try:
        moved = os.write(pipe.fd, data)
    finally:
        fcntl.fcntl(pipe.fd, fcntl.F_SETFL, status)
    endpoint.recv(moved, 0)
    return moved


def _pipe_of(call: SocketCall, number: int) -> tuple[Descriptor, int, int]:
    """Return the other end of a `splice`, its size and its flags."""
    _, input_offset_at, _, output_offset_at, size, flags = call.thread.arguments
    pipe = call.thread.process.descriptor(as_int(number))
    if pipe.kind != Kind.PIPE or input_offset_at or output_offset_at:
        raise failure(errno.EINVAL)
    return pipe, size, flags


def _wait_for_pipe(call: SocketCall, pipe: Descriptor, until: Condition, flags: int) -> int:
    if flags & SPLICE_F_NONBLOCK or not os.get_blocking(pipe.fd):
        return -errno.EAGAIN
    return call.tree.scheduler.wait(call.thread, until=until, watched=(pipe, call.descriptor))
