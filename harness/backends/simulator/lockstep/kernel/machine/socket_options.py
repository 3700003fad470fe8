"""`setsockopt`, `getsockopt` and `ioctl` on a TCP or UDP socket, as `socket_table` has decided."""

from __future__ import annotations

import errno
import fcntl
import socket
import struct

from harness.backends.simulator.lockstep.kernel.abi import INT, TIME, as_int, failure, name_of
from harness.backends.simulator.lockstep.kernel.machine import socket_table as table
from harness.backends.simulator.lockstep.kernel.machine.addresses import read_size
from harness.backends.simulator.lockstep.kernel.machine.socket_call import SocketCall
from harness.backends.simulator.lockstep.kernel.machine.socket_pairs import Pair
from harness.backends.simulator.lockstep.kernel.machine.socket_table import Fate, Form, OptionRow
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.tcpip.inet import Option
from harness.backends.simulator.tcpip.streams import StreamEndpoint
from harness.backends.simulator.tcpip.udp import DatagramEndpoint

OPTION_BYTES_MAX = 1024
TIMEOUTS = (table.RECEIVE_TIMEOUT, table.SEND_TIMEOUT)
LINGER = struct.Struct("<ii")  # whether it is on, and its seconds
TCP_INFO_BYTES = 232
ESTABLISHED, SYN_SENT, FIN_WAIT2, CLOSED, CLOSE_WAIT, LISTENING = 1, 2, 5, 7, 8, 10
INTERFACE_REQUEST_BYTES = 40


def number_of(pair: Pair, option: Option) -> int:
    return int.from_bytes(pair.options.get(option, b""), "little", signed=True)


def _row_of(call: SocketCall) -> tuple[Option, OptionRow]:
    endpoint = call.pair.endpoint
    option = level, _ = as_int(call.thread.arguments[1]), as_int(call.thread.arguments[2])
    has_level = level in (table.SOCKET, table.IP, endpoint.proto)
    if level == table.IPV6:
        has_level = endpoint.family == socket.AF_INET6
    row = table.OPTIONS.get(option) if has_level else None
    decision = row.decision if row else None
    if has_level:
        _note_if_absent(call, decision, f"level {level}, option {option[1]}")
    table.enforce(decision, errno.ENOPROTOOPT)
    assert row is not None
    return option, row


def _note_if_absent(call: SocketCall, decision: table.Decision | None, what: str) -> None:
    if decision is None or decision.fate is Fate.ABSENT:
        call.tree.note_absent(f"{name_of(call.thread.number)}({what})")


def set_option(call: SocketCall) -> int:
    option, row = _row_of(call)
    value_at, size = call.thread.arguments[3], as_int(call.thread.arguments[4])
    if row.form is Form.FACT:
        return -errno.ENOPROTOOPT
    if not 0 <= size <= OPTION_BYTES_MAX:
        return -errno.EINVAL
    raw = call.thread.process.memory.read(value_at, size)
    value = _structure(option, row, raw) if row.form is Form.STRUCTURE else _number(option, row, raw)
    if row.decision.fate is Fate.EMULATED:
        call.pair.endpoint.setsockopt(*option, value)
    call.pair.options[option] = INT.pack(value) if isinstance(value, int) else value
    if option == table.LOW_WATER:
        call.pair.follow()
    return 0


def _number(option: Option, row: OptionRow, raw: bytes) -> int:
    if len(raw) >= INT.size:
        number: int = INT.unpack_from(raw)[0]
    elif raw and option[0] == table.IP:  # these may be one byte
        number = raw[0]
    else:
        raise failure(errno.EINVAL)
    if option == table.USER_TIMEOUT and number < 0:
        raise failure(errno.EINVAL)
    return int(bool(number)) if row.form is Form.FLAG else number


def _structure(option: Option, row: OptionRow, raw: bytes) -> bytes:
    if row.decision.fate is Fate.EMULATED and len(raw) < len(row.default_bytes):
        raise failure(errno.EINVAL)
    if option == table.LINGER:
        is_on, seconds = LINGER.unpack_from(raw)
        return LINGER.pack(bool(is_on), seconds)
    if option in TIMEOUTS:
        if not 0 <= TIME.unpack_from(raw)[1] < 10**6:
            raise failure(errno.EDOM)
        return raw[: TIME.size]
    return raw


def get_option(call: SocketCall) -> int:
    option, row = _row_of(call)
    value_at, size_at = call.thread.arguments[3:5]
    memory = call.thread.process.memory
    size = read_size(memory, size_at)
    value = _value_of(call.pair, option, row)[:size]
    memory.write(value_at, value)
    memory.write(size_at, INT.pack(len(value)))
    return 0


def _value_of(pair: Pair, option: Option, row: OptionRow) -> bytes:
    endpoint = pair.endpoint
    if option == table.PROTOCOL:
        return INT.pack(endpoint.proto)
    if option == table.TCP_INFO:
        assert isinstance(endpoint, StreamEndpoint)
        return bytes([tcp_state_of(endpoint)]).ljust(TCP_INFO_BYTES, b"\0")
    if row.decision.fate is not Fate.EMULATED or row.default:
        return pair.options.get(option, row.default_bytes)
    value = endpoint.getsockopt(*option)  # it has its own defaults, and may have changed what was asked
    return INT.pack(value) if isinstance(value, int) else value


def tcp_state_of(endpoint: StreamEndpoint) -> int:
    connection = endpoint.connection
    if endpoint.listening:
        return LISTENING
    if connection is None or connection.error or (connection.fin_sent and connection.fin_received):
        return CLOSED
    if connection.fin_sent:
        return FIN_WAIT2
    if connection.fin_received:
        return CLOSE_WAIT
    return ESTABLISHED if connection.established else SYN_SENT


def control(call: SocketCall) -> int:
    request, value_at = call.thread.arguments[1] & 0xFFFFFFFF, call.thread.arguments[2]
    memory = call.thread.process.memory
    if request == table.ASYNC and not any(memory.read(value_at, INT.size)):  # it is switched off
        return 0
    _, decision = table.IOCTLS.get(request, ("", None))
    _note_if_absent(call, decision, f"{request:#x}")
    if table.enforce(decision, errno.ENOTTY) is Fate.KERNEL:
        return KERNEL
    if request in (table.INPUT_QUEUE, table.OUTPUT_QUEUE):
        answer = INT.pack(_queued_bytes(call.pair, is_input=request == table.INPUT_QUEUE))
    elif request in (table.AT_MARK, table.UNSENT):  # nothing is urgent, and all that a write takes is sent
        answer = INT.pack(0)
    else:  # an address of an interface, which the kernel tells only to a socket of that family
        with call.pair.namespace, socket.socket(type=socket.SOCK_DGRAM) as asker:
            answer = fcntl.ioctl(asker, request, memory.read(value_at, INTERFACE_REQUEST_BYTES))
    memory.write(value_at, answer)
    return 0


def _queued_bytes(pair: Pair, *, is_input: bool) -> int:
    endpoint = pair.endpoint
    if isinstance(endpoint, DatagramEndpoint):
        return endpoint.next_size() if is_input else 0
    assert isinstance(endpoint, StreamEndpoint)
    if endpoint.listening:
        raise failure(errno.EINVAL)
    if endpoint.connection is None:
        return 0
    return len(endpoint.connection.received) if is_input else endpoint.connection.unacknowledged_bytes()
