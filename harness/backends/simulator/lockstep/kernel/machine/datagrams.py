"""Reads and writes of a UDP socket.  We copy between the program's memory and the endpoint."""

from __future__ import annotations

import errno
import socket
import struct
from collections.abc import Callable, Iterator
from typing import cast

from harness.backends.simulator.lockstep.kernel.abi import INT, Call, as_int, failure
from harness.backends.simulator.lockstep.kernel.calls.streams import VECTORS_MAX
from harness.backends.simulator.lockstep.kernel.interfaces import ETH0_INDEX, LOOPBACK_INDEX
from harness.backends.simulator.lockstep.kernel.machine import socket_table as table
from harness.backends.simulator.lockstep.kernel.machine.addresses import read_target
from harness.backends.simulator.lockstep.kernel.machine.messages import WITH_ROWS, Message, message_of
from harness.backends.simulator.lockstep.kernel.machine.socket_call import SocketCall
from harness.backends.simulator.lockstep.kernel.machine.socket_options import number_of
from harness.backends.simulator.lockstep.kernel.stuck import refuse
from harness.backends.simulator.tcpip.addresses import ANY, ANY6, LOOPBACK, LOOPBACK6, MAPPED, Shown, is_loopback
from harness.backends.simulator.tcpip.inet import Option
from harness.backends.simulator.tcpip.udp import DATAGRAM_BYTES_MAX, DatagramEndpoint

SEGMENTS_MAX = 128
HOPS = 64


def send(call: SocketCall) -> int:
    if call.thread.number in WITH_ROWS:
        return _transfer_rows(call, _send_one)
    return _send_one(call, message_of(call.thread))


def receive(call: SocketCall) -> int:
    thread, endpoint = call.thread, call.pair.endpoint
    message = message_of(thread)
    if message.flags & table.ERROR_QUEUE:
        return -errno.EAGAIN
    try:
        if thread.number not in WITH_ROWS:
            return _receive_one(call, message)
        received = _transfer_rows(call, _receive_one)
        has_timeout = thread.arguments[4]
        if received == _rows_of(call) or has_timeout or endpoint.failed() or message.flags & table.WAIT_FOR_ONE:
            return received
    except BlockingIOError:
        pass
    return call.wait(endpoint.readable, table.RECEIVE_TIMEOUT, message.flags)


def _rows_of(call: SocketCall) -> int:
    return min(as_int(call.thread.arguments[2]), VECTORS_MAX)


def _transfer_rows(call: SocketCall, transfer: Callable[[SocketCall, Message], int]) -> int:
    """Return the number of rows that are done.  Only the first row's error is told."""
    thread = call.thread
    while thread.written < _rows_of(call) and not (thread.written and call.pair.endpoint.failed()):
        try:
            message = message_of(thread, thread.written)
            message.tell_size(transfer(call, message))
        except OSError:
            if thread.written:
                break
            raise
        thread.written += 1
    return thread.written


def _send_one(call: SocketCall, message: Message) -> int:
    endpoint = cast(DatagramEndpoint, call.pair.endpoint)
    if endpoint.writing_ended:
        raise failure(errno.EPIPE)
    if message.flags & table.MORE:
        raise refuse("MSG_MORE on a UDP socket")
    if message.flags & table.OUT_OF_BAND:
        raise failure(errno.EOPNOTSUPP)
    if message.size > DATAGRAM_BYTES_MAX:
        raise failure(errno.EMSGSIZE)
    target = None
    if message.address_at:
        target = read_target(message.memory, message.address_at, message.address_size, endpoint)
        if not target[1]:
            raise failure(errno.EINVAL)
    for data in _segments(call, message):
        if target is None:
            endpoint.send(data, 0)
        else:
            endpoint.sendto(data, 0, target)
    return message.size


def _segments(call: SocketCall, message: Message) -> list[bytes]:
    """With UDP_SEGMENT, one buffer becomes several datagrams."""
    size = number_of(call.pair, table.SEGMENT)
    for kind, value in message.controls():
        if kind not in table.SENT_CONTROLS:
            raise failure(errno.EINVAL)
        if kind == table.SEGMENT:
            size = int.from_bytes(value[:2], "little")
    data = message.read(0, message.size)
    if not 0 < size < len(data):
        return [data]
    if len(data) > size * SEGMENTS_MAX:
        raise failure(errno.EINVAL)
    return [data[start : start + size] for start in range(0, len(data), size)]


def _receive_one(call: SocketCall, message: Message) -> int:
    if not message.size and call.thread.number in (Call.READ, Call.READV):
        return 0
    data, sender = call.pair.endpoint.recvfrom(DATAGRAM_BYTES_MAX, message.flags)
    message.write(0, data)
    flags = table.TRUNCATED if len(data) > message.size else 0
    message.describe(sender, flags, _controls(call, sender) if sender else ())
    return len(data) if message.flags & table.TRUNCATED else min(len(data), message.size)


def _controls(call: SocketCall, sender: Shown) -> Iterator[tuple[Option, bytes]]:
    """Yield what the socket's options ask to know about a datagram."""
    if not call.pair.options:
        return
    target = _target_of(call, sender[0].removeprefix(MAPPED))
    is_ipv6 = ":" in target
    interface = LOOPBACK_INDEX if is_loopback(target) else ETH0_INDEX
    target6 = socket.inet_pton(socket.AF_INET6, target if is_ipv6 else MAPPED + target)
    known = [(table.WANTS_PACKET_INFO6, table.PACKET_INFO6, target6 + INT.pack(interface))]
    if is_ipv6:
        known.append((table.WANTS_HOP_LIMIT, table.HOP_LIMIT, INT.pack(HOPS)))
        known.append((table.WANTS_TRAFFIC_CLASS, table.TRAFFIC_CLASS, INT.pack(0)))
    else:
        target4 = socket.inet_aton(target)
        known.append((table.PACKET_INFO, table.PACKET_INFO, struct.pack("<i4s4s", interface, target4, target4)))
        known.append((table.WANTS_TTL, table.TTL, INT.pack(HOPS)))
        known.append((table.WANTS_TOS, table.TOS, b"\0"))
    for option, kind, value in known:
        if number_of(call.pair, option):
            yield kind, value


def _target_of(call: SocketCall, sender: str) -> str:
    """Return the address of this node that a datagram from `sender` was sent to."""
    bound = call.pair.endpoint.address[0]
    if bound not in (ANY, ANY6):
        return bound
    if ":" in sender:
        return LOOPBACK6
    return LOOPBACK if is_loopback(sender) else call.pair.machine_ip
