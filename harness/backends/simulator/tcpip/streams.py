"""The endpoint of a TCP socket: a listener, or one end of a connection.

`tcp` has the protocol.  This module turns its state into what Linux answers to each call.  An endpoint is new,
listening, or has a `_connection`.  A listener offers a connection to `accept` only after the handshake, and `accept`
makes a new endpoint for it.  A connection outlives its endpoint until the last segments are acknowledged.

tests/harness/aio/test_as_linux.py compares the answers with those of a real kernel.
"""

from __future__ import annotations

import errno
import socket
import struct
from collections import deque
from typing import Any

from harness.backends.simulator.loop import do_nothing
from harness.backends.simulator.tcpip.addresses import Shown, is_for_all
from harness.backends.simulator.tcpip.endpoint import os_error
from harness.backends.simulator.tcpip.frames import SYN
from harness.backends.simulator.tcpip.inet import PEEK, RCVBUF, SNDBUF, InetEndpoint, option
from harness.backends.simulator.tcpip.ports import Sharing
from harness.backends.simulator.tcpip.stack import Stack
from harness.backends.simulator.tcpip.tcp import BUFFER_BYTES, Connection, Keepalive

KEEPALIVE, LINGER = (socket.SOL_SOCKET, socket.SO_KEEPALIVE), (socket.SOL_SOCKET, socket.SO_LINGER)
KEEPIDLE = option(socket.IPPROTO_TCP, "TCP_KEEPALIVE", 4)  # the name of TCP_KEEPIDLE on macOS
KEEPINTVL = option(socket.IPPROTO_TCP, "TCP_KEEPINTVL", 5)
KEEPCNT = option(socket.IPPROTO_TCP, "TCP_KEEPCNT", 6)
USER_TIMEOUT = option(socket.IPPROTO_TCP, "TCP_USER_TIMEOUT", 18)
DEFAULTS = {RCVBUF: BUFFER_BYTES, SNDBUF: BUFFER_BYTES, KEEPIDLE: 7200, KEEPINTVL: 75, KEEPCNT: 9}
INSTANT_DEFAULTS = DEFAULTS | {SNDBUF: 1 << 20}
"""On the loopback device, Linux begins with a large send buffer."""
RANGES = {KEEPIDLE: range(1, 1 << 15), KEEPINTVL: range(1, 1 << 15), KEEPCNT: range(1, 128)}
NODELAY = socket.IPPROTO_TCP, socket.TCP_NODELAY
BACKLOG_MAX = 4096
ABORTS = struct.pack("ii", 1, 0)
"""With this SO_LINGER, `close` sends a reset."""


class StreamEndpoint(InetEndpoint):
    type = socket.SOCK_STREAM
    _connection: Connection | None = None
    _connecting = False
    """Whether a `connect` without blocking has begun, and no later one has told its success."""
    _error_taken = False
    _backlog = 0

    def __init__(self, stack: Stack, family: int, proto: int) -> None:
        super().__init__(stack, family, proto, stack.tcp, DEFAULTS)
        self._accept_queue: deque[Connection] = deque()

    @property
    def connection(self) -> Connection | None:
        return self._connection

    def _is_free(self) -> bool:
        return super()._is_free() and not self._stack.has_connection_against(self)

    def _sharing(self) -> Sharing:
        return Sharing(self.reuses_address(), self.reuses_port())

    def readable(self) -> object:
        connection = self._connection
        if connection:
            return connection.received or connection.fin_received or connection.error or self._reading_ended
        return self._accept_queue or self._reading_ended

    def writable(self) -> object:
        connection = self._connection
        if connection is None:
            return False
        return connection.error or (connection.established and connection.send_window > 0)

    def arrivals(self) -> object:
        if self._connection is None:
            return super().arrivals()
        return self._connection.arrivals(), self.ended(), self.hung_up()

    def ended(self) -> object:
        return self._connection and (self._connection.fin_received or self._connection.error or self._reading_ended)

    def failed(self) -> object:
        return self._connection and self._connection.error and not self._error_taken

    def hung_up(self) -> object:
        connection = self._connection
        if connection is None:
            return not self.listening
        input_has_ended = connection.fin_received or self._reading_ended
        return connection.error or (connection.fin_sent and input_has_ended)

    def wake(self) -> None:
        """As in the base class, but written out, because every segment takes this path."""
        connection = self._connection
        if connection is None or self.writer or self.watchers or self._reading_ended:
            super().wake()
        elif (connection.received or connection.fin_received or connection.error) and self.reader and not self._queued:
            self._queued = True
            self._ready.append(self)

    def setsockopt(self, level: int, name: int, value: int | bytes) -> None:
        key = level, name
        if key == NODELAY:  # it has no effect, and asyncio sets it for each connection
            self._options[NODELAY] = int(bool(value))
        elif key in RANGES and isinstance(value, int) and value not in RANGES[key]:
            raise os_error(errno.EINVAL)
        else:
            super().setsockopt(level, name, value)

    def _configured(self) -> None:
        connection = self._connection
        if connection is None or not self._options:
            return
        user_timeout_ns = self._number(USER_TIMEOUT) * 10**6
        connection.set_timeouts(self._keepalive(), user_timeout_ns)
        connection.sharing = self._sharing()
        connection.resize(self._number(SNDBUF), self._number(RCVBUF))
        self.wake()

    def _keepalive(self) -> Keepalive | None:
        if not self._number(KEEPALIVE):
            return None
        return Keepalive(
            idle_ns=self._number(KEEPIDLE) * 10**9,
            interval_ns=self._number(KEEPINTVL) * 10**9,
            probes=self._number(KEEPCNT),
        )

    def listen(self, backlog: int) -> None:
        if self._connection:
            raise os_error(errno.EINVAL)
        if not self.address[1]:
            self._bind(*self.address)
        elif not self._ports.is_free_for(self):
            raise os_error(errno.EADDRINUSE)
        self.listening = True
        self._reading_ended = False
        self._backlog = min(max(backlog, 0), BACKLOG_MAX)

    def is_full(self) -> bool:
        """Linux queues one connection more than the backlog."""
        return len(self._accept_queue) > self._backlog

    def expect(self, connection: Connection) -> None:
        """Offer the connection to `accept` when its handshake is complete."""

        def changed() -> None:
            if not connection.established:
                return
            connection.changed = do_nothing
            self._accept_queue.append(connection)
            connection.remember()
            if self.listening:
                self.wake()
            else:  # it was closed during the handshake
                self._stop_listening()

        connection.changed = changed
        connection.sharing = self._sharing()
        if RCVBUF in self._options:
            connection.resize(BUFFER_BYTES, self._number(RCVBUF))

    def _stop_listening(self) -> None:
        self.listening = False
        while self._accept_queue:
            self._accept_queue.popleft().close(reset=True)

    def accept(self) -> tuple[StreamEndpoint, Shown]:
        if not self._accept_queue:
            raise os_error(errno.EAGAIN if self.listening else errno.EINVAL)
        accepted = StreamEndpoint(self._stack, self.family, self.proto)
        accepted._options = self._options.copy()
        connection = self._accept_queue.popleft()
        accepted._attach(connection)
        return accepted, self._shown(connection.peer)

    def _attach(self, connection: Connection) -> None:
        self.address = connection.ip, connection.port
        self.peer = connection.peer
        self._connection = connection
        connection.changed = self.wake
        if connection.is_instant:
            self._defaults = INSTANT_DEFAULTS
            connection.resize(self._number(SNDBUF), self._number(RCVBUF))
        self._configured()

    def connect(self, address: Any) -> None:
        if earlier := self._connection:
            has_told_failure = self.blocks and self._error_taken and not earlier.established
            if not has_told_failure:
                self._connect_again(earlier)
                return
        if self.listening:
            raise os_error(errno.EISCONN)
        source, peer = self._route(address)
        if is_for_all(peer[0]):
            raise os_error(errno.ENETUNREACH)
        id = self._stack.node.entropy.getrandbits(32)
        connection = Connection(self._stack, (source, self.address[1]), peer, id, SYN)
        self._attach(connection)
        self._connecting = not self.blocks
        self._error_taken = False
        connection.open()
        raise os_error(errno.EINPROGRESS)  # also if the socket blocks: `Blocking.connect` then waits

    def disconnect(self) -> None:
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.changed = do_nothing
            connection.close(reset=True)
        self._stop_listening()
        self._reading_ended = False
        super().disconnect()

    def _connect_again(self, connection: Connection) -> None:
        """Without blocking, the first call after the handshake tells its result.  Only then may the socket try anew."""
        if connection.error and not connection.established:
            error = self._take_error()
            self._connection = None
            self.peer = None
            raise os_error(error or errno.ECONNABORTED)
        if not connection.established:
            raise os_error(errno.EALREADY)
        if not self._connecting:
            raise os_error(errno.EISCONN)
        self._connecting = False

    def _take_error(self) -> int:
        """Linux reports an error once.  After the peer's FIN, a reset is a broken pipe."""
        connection = self._connection
        if connection is None or not connection.error or self._error_taken:
            return 0
        self._error_taken = True
        if connection.fin_received and connection.error == errno.ECONNRESET:
            return errno.EPIPE
        return connection.error

    def getpeername(self) -> Shown:
        connection = self._connection
        if connection and (connection.error or not connection.established):
            raise os_error(errno.ENOTCONN)
        if self._stack.supervised and connection and connection.is_finished():
            raise os_error(errno.ENOTCONN)
        return super().getpeername()

    def recv(self, size: int, flags: int) -> bytes:
        connection = self._connection
        if connection is None:
            raise os_error(errno.ENOTCONN)
        if connection.received or connection.fin_received:  # data and the end of the stream come before an error
            if flags & PEEK:
                return connection.received[:size]
            return connection.read(size)
        if connection.error and (error := self._take_error()):
            raise os_error(error)
        if connection.error or self._reading_ended or not size:
            return b""
        raise os_error(errno.EAGAIN)

    def recvfrom(self, size: int, flags: int) -> tuple[bytes, None]:
        return self.recv(size, flags), None

    def send(self, data: Any, flags: int) -> int:
        connection = self._connection
        if connection is None or connection.fin_sent:
            raise os_error(errno.EPIPE)
        if connection.error:
            error = self._take_error()
            if not error or connection.fin_received:
                error = errno.EPIPE
            raise os_error(error)
        window = connection.send_window
        if window <= 0 or not connection.established:
            raise os_error(errno.EAGAIN)
        taken = data[:window] if type(data) is bytes else bytes(memoryview(data).cast("B")[:window])
        if self._stack.tap is None:
            connection.write(taken)
        else:
            self._stack.tap.write(connection, taken)
        return len(taken)

    def shutdown(self, how: int) -> None:
        connection = self._connection
        is_connected = connection is not None and not connection.error
        if not (self.listening or is_connected):
            raise os_error(errno.ENOTCONN)
        if connection and self._stack.supervised:  # the traces of asyncio programs must stay as they are
            if connection.is_finished():
                raise os_error(errno.ENOTCONN)
            if not connection.established:
                connection.give_up()
                return
            ends_input = self._reading_ended or how != socket.SHUT_WR
            ends_output = connection.fin_sent or how != socket.SHUT_RD
            connection.refuses_data = ends_input and ends_output
        if connection and how != socket.SHUT_RD:
            connection.shutdown()
        if how != socket.SHUT_WR:
            self._reading_ended = True
            self._stop_listening()
            self.wake()

    def close(self) -> None:
        super().close()
        self._stop_listening()
        if self._connection:
            self._connection.close(reset=self._options.get(LINGER) == ABORTS)
