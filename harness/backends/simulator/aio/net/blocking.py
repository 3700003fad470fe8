"""The calls of a socket that may wait.  Each tries the operation, and waits in virtual time until it works.

An endpoint never waits.  After BlockingIOError, the thread becomes one of its watchers and parks.  No thread switch
lies between the failed attempt and that, so no change of the endpoint is missed.

As in CPython, a socket has one of three modes:

    time-out 0         the attempt's error goes to the program.  asyncio uses this
    time-out above 0   Python polls until its deadline, and then raises TimeoutError
    no time-out        the kernel waits: for ever, or as long as SO_RCVTIMEO and SO_SNDTIMEO say
"""

from __future__ import annotations

import errno
import socket
import struct
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, Self, TypeVar

from harness.backends.simulator.aio import running
from harness.backends.simulator.aio.net.buffered import buffered
from harness.backends.simulator.aio.threads import Waiters, give_way, nanoseconds
from harness.backends.simulator.tcpip.endpoint import CLOSED, Endpoint, os_error

T = TypeVar("T")
_DONTWAIT, _WAITALL, _PEEK = int(socket.MSG_DONTWAIT), int(socket.MSG_WAITALL), int(socket.MSG_PEEK)
_TIMEVAL = struct.Struct("ll")
_REAL: Any = socket.socket


def deadline(seconds: float | None) -> int | None:
    span_ns = nanoseconds(seconds)
    if span_ns is None:
        return None
    return running.now() + span_ns


def wait_for_change(ready: Callable[[], object], endpoints: Iterable[Endpoint], end: int | None, what: str) -> None:
    """Wait until the deadline, or until a change of an endpoint makes `ready` true.  The caller must check again."""
    waiters = Waiters()
    watched = waiters.endpoints = tuple(endpoints)

    def changed() -> None:
        if ready():
            waiters.wake_all()

    for endpoint in watched:
        endpoint.watchers.append(changed)
    try:
        waiters.wait(time_left(end), what)
    finally:
        for endpoint in watched:
            endpoint.watchers.remove(changed)


def time_left(end: int | None) -> int | None:
    if end is None:
        return None
    return max(0, end - running.now())


def retry_until_ready(endpoint: Endpoint, attempt: Callable[[], T], *, writes: bool, end: int | None, what: str) -> T:
    """Repeat the attempt until it does not raise BlockingIOError, or until the deadline."""
    ready = endpoint.writable if writes else endpoint.readable
    with Held(endpoint):
        give_way()
        while True:
            try:
                return attempt()
            except BlockingIOError:
                if time_left(end) == 0:
                    raise
            wait_for_change(lambda: ready() or endpoint.failed(), [endpoint], end, what)


class Held:
    """Keeps endpoints open during a call, as Linux does.

    So a `close` in another thread does not end a wait, and frees no port.  A `shutdown` does end it.
    """

    def __init__(self, *endpoints: Endpoint) -> None:
        self._endpoints = [endpoint for endpoint in endpoints if endpoint is not CLOSED]

    def __enter__(self) -> None:
        for endpoint in self._endpoints:
            endpoint.descriptors += 1

    def __exit__(self, *_: object) -> None:
        for endpoint in self._endpoints:
            endpoint.release()


def write_all(endpoint: Endpoint, data: Any, flags: int, *, end: int | None, what: str) -> int:
    """A blocking write returns when all is buffered.  After an error, it returns how much was."""
    whole = memoryview(data).tobytes()  # a copy, because another thread may change the buffer meanwhile
    sent = 0
    with Held(endpoint):
        while True:
            send_rest = partial(endpoint.send, memoryview(whole)[sent:], flags)
            try:
                sent += retry_until_ready(endpoint, send_rest, writes=True, end=end, what=what)
            except OSError:
                if not sent:
                    raise
                return sent
            if sent >= len(whole):
                return sent


class Blocking:
    """The base of `Socket`, which sets `endpoint`.  After `close` that is `CLOSED`, whose operations raise EBADF.

    Python's time-out makes the descriptor non-blocking, and polls it.  Without one, the kernel waits.
    """

    endpoint: Endpoint
    _timeout: float | None = None
    _io_refs = 0
    """The open files of `makefile`.  They keep the descriptor open."""
    _closed = False

    sendfile = _REAL._sendfile_use_send
    _check_sendfile_params = _REAL._check_sendfile_params

    def _accepted(self, endpoint: Endpoint) -> Self:
        raise NotImplementedError

    def _real_close(self) -> None:
        raise NotImplementedError

    def setblocking(self, flag: bool) -> None:
        self.settimeout(None if flag else 0.0)

    def getblocking(self) -> bool:
        return self._timeout != 0

    def settimeout(self, seconds: float | None) -> None:
        if seconds is not None and not seconds >= 0:  # also NaN
            raise ValueError("Timeout value out of range")
        self._timeout = None if seconds is None else float(seconds)
        self.endpoint.blocks = seconds is None

    def gettimeout(self) -> float | None:
        return self._timeout

    @property
    def timeout(self) -> float | None:
        return self._timeout

    def _kernel_deadline(self, *, writes: bool) -> int | None:
        name = socket.SO_SNDTIMEO if writes else socket.SO_RCVTIMEO
        option = self.endpoint.getsockopt(socket.SOL_SOCKET, name)
        if not isinstance(option, bytes):
            return None
        seconds, microseconds = _TIMEVAL.unpack_from(option)
        timeout = seconds + microseconds / 1e6
        if not timeout:  # for the kernel, 0 means for ever
            return None
        return deadline(timeout)

    def _call(self, attempt: Callable[[], T], what: str, *, writes: bool = False, end: int | None = None) -> T:
        """`end` replaces the socket's own time-out."""
        endpoint = self.endpoint
        if self._timeout is None:
            if not endpoint.blocks:
                return attempt()
            end = self._kernel_deadline(writes=writes)
            return retry_until_ready(endpoint, attempt, writes=writes, end=end, what=what)

        def while_open() -> T:
            if self.endpoint is not endpoint:  # another thread has closed the socket
                raise os_error(errno.EBADF)
            return attempt()

        end = end or deadline(self._timeout)
        try:
            return retry_until_ready(endpoint, while_open, writes=writes, end=end, what=what)
        except BlockingIOError:
            raise TimeoutError("timed out") from None

    def connect(self, address: Any) -> None:
        endpoint = self.endpoint

        def result() -> None:
            if error := endpoint.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
                raise os_error(error)
            if not endpoint.writable():
                raise os_error(errno.EINPROGRESS)

        try:
            endpoint.connect(address)
            return
        except BlockingIOError:
            if self._timeout == 0:
                raise
        self._call(result, "a connection", writes=True)

    def connect_ex(self, address: Any) -> int:
        try:
            self.connect(address)
        except (socket.gaierror, socket.herror):
            raise
        except OSError as error:
            return error.errno or errno.EAGAIN  # Python's own time-out has no number
        return 0

    def accept(self) -> tuple[Self, Any]:
        if self._timeout == 0:
            endpoint, peer = self.endpoint.accept()
        else:
            endpoint, peer = self._call(self.endpoint.accept, "a connection")
        return self._accepted(endpoint), peer

    def recv(self, size: int, flags: int = 0, /) -> bytes:
        if self._timeout == 0:
            return self.endpoint.recv(size, flags)
        return self.recvfrom(size, flags)[0]

    def recvfrom(self, size: int, flags: int = 0, /) -> tuple[bytes, Any]:
        endpoint = self.endpoint
        flags = int(flags)
        if size < 0:
            raise ValueError("negative buffersize in recv")
        if self._timeout == 0 or (self._timeout is None and flags & _DONTWAIT):
            return endpoint.recvfrom(size, flags)
        if endpoint.type == socket.SOCK_STREAM and endpoint is not CLOSED:
            if not size:
                return b"", None
            if flags & _WAITALL and self._timeout is None:
                return self._receive_all(size, flags), None
        return self._call(partial(endpoint.recvfrom, size, flags), "input on a socket")

    def _receive_all(self, size: int, flags: int) -> bytes:
        """Serve MSG_WAITALL.  An error or the end of the stream cuts the result short."""
        if flags & _PEEK:
            return self._peek_all(size, flags)
        endpoint = self.endpoint
        received = bytearray()

        def attempt() -> None:
            while len(received) < size:
                data = endpoint.recv(size - len(received), flags)
                if not data:
                    return
                received.extend(data)

        try:
            self._call(attempt, "input on a socket")
        except OSError:
            if not received:
                raise
        return bytes(received)

    def _peek_all(self, size: int, flags: int) -> bytes:
        endpoint = self.endpoint
        peek = partial(endpoint.recv, size, flags)
        with Held(endpoint):
            self._call(peek, "input on a socket")
            end = self._kernel_deadline(writes=False)
            while not endpoint.ended() and len(peek()) != size and time_left(end) != 0:
                wait_for_change(endpoint.readable, [endpoint], end, "input on a socket")
            return peek()

    def send(self, data: Any, flags: int = 0, /) -> int:
        endpoint = self.endpoint
        if self._timeout == 0:
            return endpoint.send(data, flags)
        if self._timeout is not None:
            attempt = partial(endpoint.send, memoryview(data).cast("B"), flags)
            return self._call(attempt, "room in a socket", writes=True)
        if int(flags) & _DONTWAIT or not endpoint.blocks:
            return endpoint.send(data, flags)
        return write_all(endpoint, data, flags, end=self._kernel_deadline(writes=True), what="room in a socket")

    def sendto(self, data: Any, flags_or_address: Any, address: Any = None, /) -> int:
        """A datagram never waits."""
        if address is None:
            flags, address = 0, flags_or_address
        else:
            flags = flags_or_address
        if self._timeout != 0:
            if self.endpoint.type == socket.SOCK_STREAM:
                return self.send(data, flags)
            give_way()
        return self.endpoint.sendto(data, flags, address)

    def sendall(self, data: Any, flags: int = 0, /) -> None:
        """The time-out is for the whole call."""
        rest = memoryview(memoryview(data).tobytes())
        end = deadline(self._timeout)
        while True:
            if self._timeout:
                attempt = partial(self.endpoint.send, rest, flags)
                sent = self._call(attempt, "room in a socket", writes=True, end=end)
            else:
                sent = self.send(rest, flags)
            rest = rest[sent:]
            if not rest:
                return

    def makefile(self, mode: str = "r", buffering: int | None = None, **text: Any) -> Any:
        if not set(mode) <= set("rwb"):
            raise ValueError(f"invalid mode {mode!r} (only r, w, b allowed)")
        if "w" not in mode:
            directions = "r"
        elif "r" in mode:
            directions = "rw"
        else:
            directions = "w"
        raw = socket.SocketIO(self, directions)  # type: ignore[arg-type]
        self._io_refs += 1
        return buffered(raw, mode, -1 if buffering is None else buffering, **text)

    def _decref_socketios(self) -> None:
        self._io_refs = max(0, self._io_refs - 1)
        if self._closed:
            self.close()

    def close(self) -> None:
        self._closed = True
        if not self._io_refs:
            self._real_close()
