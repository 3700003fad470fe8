"""Replaces the calls that make or take a descriptor, for those of a node's sockets and pipes.

Such a descriptor has a number above those of real files.  With a real number, each call does what it did before.
"""

from __future__ import annotations

import builtins
import errno
import fcntl
import io
import os
import select
import selectors
import socket
import struct
import sys
import termios
from collections.abc import Callable, Iterable
from functools import partial
from multiprocessing.connection import Connection
from typing import Any

from harness.backends.simulator.aio import running
from harness.backends.simulator.aio.fence import refuse
from harness.backends.simulator.aio.module_search import ModuleSearch
from harness.backends.simulator.aio.net.blocking import retry_until_ready, write_all
from harness.backends.simulator.aio.net.buffered import buffered
from harness.backends.simulator.aio.net.kqueue import Kqueue
from harness.backends.simulator.aio.net.pipes import Counter, PairEnd, PipeEnd
from harness.backends.simulator.aio.net.polling import Epoll, Poll, select_
from harness.backends.simulator.tcpip.endpoint import Endpoint, os_error
from harness.backends.simulator.tcpip.stack import FIRST_DESCRIPTOR

SENDFILE_BYTES = 1 << 18
EFD_SEMAPHORE = 1
_INT = struct.Struct("i")


def _life() -> running.Life:
    """A finalizer may belong to any life, so a number means nothing there."""
    if running.node is None:
        raise os_error(errno.EBADF)
    return running.node


def _endpoint(number: int) -> Endpoint:
    endpoint = _life().stack.sockets.get(number)
    if endpoint is None:
        raise os_error(errno.EBADF)
    return endpoint


def _read(number: int, size: int) -> bytes:
    endpoint = _endpoint(number)
    attempt = partial(endpoint.recv, size, 0)
    if endpoint.blocks and size:
        return retry_until_ready(endpoint, attempt, writes=False, end=None, what="input")
    return attempt()


def _read_into(number: int, buffers: Iterable[Any]) -> int:
    views = [memoryview(buffer).cast("B") for buffer in buffers]
    source = io.BytesIO(_read(number, sum(map(len, views))))
    return sum(map(source.readinto, views))


def _write(number: int, data: Any) -> int:
    endpoint = _endpoint(number)
    if endpoint.blocks:
        return write_all(endpoint, data, 0, end=None, what="room")
    return endpoint.send(data, 0)


def _write_eventfd(number: int, value: int) -> None:
    _write(number, value.to_bytes(8, sys.byteorder))


def _status(number: int) -> os.stat_result:
    mode = _endpoint(number).file_type | 0o600
    inode, device, links = number, 0, 1
    return os.stat_result((mode, inode, device, links, 0, 0, 0, 0, 0, 0))


def _send_file(number: int, source: int, offset: int | None, count: int) -> int:
    start = os.lseek(source, 0, os.SEEK_CUR) if offset is None else offset
    sent = _write(number, os.pread(source, min(count, SENDFILE_BYTES), start))
    if offset is None:
        os.lseek(source, sent, os.SEEK_CUR)
    return sent


def _close(number: int) -> None:
    if running.node is not None:
        _endpoint(number)  # raises the error of a closed descriptor
        running.node.stack.close(number)


def _duplicate(number: int) -> int:
    return _life().stack.open(_endpoint(number))


def _set_blocking(number: int, blocks: bool) -> None:
    _endpoint(number).blocks = bool(blocks)


def _control(number: int, command: int, argument: int = 0) -> int:
    endpoint = _endpoint(number)
    if command == fcntl.F_GETFL:
        return _status_flags(endpoint)
    if command == fcntl.F_SETFL:
        endpoint.blocks = not argument & os.O_NONBLOCK
        return 0
    if command in (fcntl.F_DUPFD, fcntl.F_DUPFD_CLOEXEC):
        return _duplicate(number)
    if command == fcntl.F_GETFD:
        return fcntl.FD_CLOEXEC
    if command != fcntl.F_SETFD:
        refuse(f"calls fcntl with the command {command} on a socket or a pipe")
    return 0  # F_SETFD has no effect, since a node has no child processes


def _status_flags(endpoint: Endpoint) -> int:
    flags = os.O_RDWR
    if isinstance(endpoint, PipeEnd):
        flags = os.O_RDONLY if endpoint.is_for_reading else os.O_WRONLY
    if not endpoint.blocks:
        flags |= os.O_NONBLOCK
    return flags


def _device_control(number: int, request: int, argument: Any = 0, mutate: bool = True) -> Any:
    endpoint = _endpoint(number)
    if request == termios.FIONBIO:
        endpoint.blocks = not any(bytes(argument))
        answer = bytes(argument)
    elif request == termios.FIONREAD:
        unread = endpoint.recv(1 << 30, socket.MSG_PEEK) if endpoint.readable() else b""
        answer = _INT.pack(len(unread))
    else:
        raise os_error(errno.ENOTTY)
    if isinstance(argument, bytes | str) or not mutate:
        return answer
    memoryview(argument).cast("B")[: len(answer)] = answer
    return 0


class _RawFile(io.RawIOBase):
    def __init__(self, number: int, mode: str, *, closefd: bool) -> None:
        self.name, self.mode, self.closefd = number, mode, closefd
        self._stack = _life().stack

    def fileno(self) -> int:
        return self.name

    def readable(self) -> bool:
        return "r" in self.mode or "+" in self.mode

    def writable(self) -> bool:
        return "r" not in self.mode or "+" in self.mode

    def readinto(self, buffer: Any) -> int | None:
        try:
            return _read_into(self.name, [buffer])
        except BlockingIOError:
            return None

    def write(self, data: Any) -> int | None:
        try:
            return _write(self.name, data)
        except BlockingIOError:
            return None

    def close(self) -> None:
        if self.closefd and not self.closed:
            self._stack.close(self.name)
        super().close()


def _open(
    number: int,
    mode: str = "r",
    buffering: int = -1,
    encoding: str | None = None,
    errors: str | None = None,
    newline: str | None = None,
    closefd: bool = True,
    opener: Any = None,
) -> Any:
    _endpoint(number)  # raises the error of a closed descriptor
    file = buffered(_RawFile(number, mode, closefd=closefd), mode, buffering, encoding, errors, newline)
    if buffering == 1 and "b" not in mode:
        file.reconfigure(line_buffering=True)
    return file


def _pipe(flags: int = 0) -> tuple[int, int]:
    reader, writer = PipeEnd.pair()
    reader.is_for_reading = True
    reader.blocks = writer.blocks = not flags & os.O_NONBLOCK
    return _life().stack.open(reader), _life().stack.open(writer)


def _eventfd(initval: int, flags: int = 0) -> int:
    counter = Counter(initval, semaphore=bool(flags & EFD_SEMAPHORE))
    counter.blocks = not flags & os.O_NONBLOCK
    return _life().stack.open(counter)


def _socket_pair(family: int | None = None, type: int = socket.SOCK_STREAM, proto: int = 0) -> tuple[Any, ...]:
    if family not in (None, socket.AF_UNIX):
        raise os_error(errno.EOPNOTSUPP)
    ends = PairEnd.pair(type & 0xF)
    return tuple(socket.socket(socket.AF_UNIX, type, proto, _life().stack.open(end)) for end in ends)


_BY_NUMBER: dict[Any, dict[str, Callable[..., Any]]] = {
    os: {
        "read": _read,
        "readv": _read_into,
        "readinto": lambda number, buffer: _read_into(number, [buffer]),
        "write": _write,
        "writev": lambda number, buffers: _write(number, b"".join(buffers)),
        "sendfile": _send_file,
        "eventfd_read": lambda number: int.from_bytes(_read(number, 8), sys.byteorder),
        "eventfd_write": _write_eventfd,
        "close": _close,
        "dup": _duplicate,
        "dup2": lambda *_, **__: refuse("calls dup2 on a socket or a pipe"),
        "fstat": _status,
        "get_blocking": lambda number: _endpoint(number).blocks,
        "set_blocking": _set_blocking,
        "get_inheritable": lambda number: False,
        "set_inheritable": lambda number, inheritable: None,
    },
    socket: {"dup": _duplicate, "close": _close},
    fcntl: {"fcntl": _control, "ioctl": _device_control},
    builtins: {"open": _open},
    io: {"open": _open},
}
_IN_A_NODE: dict[Any, dict[str, Callable[..., Any]]] = {
    os: {"pipe": _pipe, "pipe2": _pipe, "eventfd": _eventfd},
    socket: {"socketpair": _socket_pair},
    select: {"select": select_, "poll": Poll},
}


def _by_number(real: Callable[..., Any], simulated: Callable[..., Any], *, takes_files: bool = False) -> Any:
    def either(*args: Any, **options: Any) -> Any:
        number = args[0] if args else None
        if takes_files and hasattr(number, "fileno"):
            number = args[0].fileno()
        if isinstance(number, int) and number >= FIRST_DESCRIPTOR:
            return simulated(number, *args[1:], **options)
        return real(*args, **options)

    either.__name__ = real.__name__
    return staticmethod(either)  # like a built-in, it must not become a method of a class


def _in_a_node(real: Callable[..., Any], simulated: Callable[..., Any]) -> Any:
    def either(*args: Any, **options: Any) -> Any:
        if running.node is None:
            return real(*args, **options)
        return simulated(*args, **options)

    either.__name__ = real.__name__
    return staticmethod(either)


def install() -> None:
    """This comes after the file calls, which get the real numbers."""
    for owner, calls in _BY_NUMBER.items():
        for name, simulated in calls.items():
            if hasattr(owner, name):
                setattr(owner, name, _by_number(getattr(owner, name), simulated, takes_files=owner is fcntl))
    _replace_makers()
    vars(selectors)["DefaultSelector"] = getattr(selectors, "EpollSelector", selectors.PollSelector)
    # These methods have bound the real calls as the defaults of an argument.
    for name, simulated in (("_recv", _read), ("_send", _write), ("_close", _close)):
        method = getattr(Connection, name)
        method.__defaults__ = (_by_number(method.__defaults__[0], simulated),)


def _real_makers() -> list[object]:
    """Return the functions and classes that `_replace_makers` replaces, as far as this system has them."""
    places = [(owner, name) for owner, calls in _IN_A_NODE.items() for name in calls]
    places += [(select, "epoll"), (select, "kqueue")]
    return [getattr(owner, name) for owner, name in places if hasattr(owner, name)]


MAKER_SEARCH = ModuleSearch(_real_makers())


def _replace_makers() -> None:
    """Replace the calls of `_IN_A_NODE` wherever they are.  Loaded modules and selectors have bound the real ones."""
    stand_ins: dict[int, object] = {}
    for owner, calls in _IN_A_NODE.items():
        for name, simulated in calls.items():
            if real := getattr(owner, name, None):
                stand_ins[id(real)] = _in_a_node(real, simulated)
    if hasattr(select, "epoll"):
        stand_ins[id(select.epoll)] = Epoll
    if hasattr(select, "kqueue"):
        stand_ins[id(select.kqueue)] = Kqueue

    selector_classes = [value for value in vars(selectors).values() if isinstance(value, type)]
    candidates = MAKER_SEARCH.candidates()
    modules = [module for name, module in candidates.items() if name != "posix"]  # the simulator's way to real calls
    for holder in (*selector_classes, *modules):
        for name, value in list(getattr(holder, "__dict__", {}).items()):
            if id(value) in stand_ins:
                setattr(holder, name, stand_ins[id(value)])
