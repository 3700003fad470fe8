"""The `select.kqueue` of macOS on a node's descriptors, with waits in virtual time.

It has the filters for reading and for writing, and refuses all others.  Each filter keeps its descriptors as an epoll
object does, where EV_CLEAR means edge-triggered.  The flags of a descriptor are those with which it was first added.
"""

from __future__ import annotations

import errno
import select
import socket
from collections.abc import Iterable
from typing import Any

from harness.backends.simulator.aio import running
from harness.backends.simulator.aio.fence import refuse
from harness.backends.simulator.aio.net.blocking import Held, deadline, time_left
from harness.backends.simulator.aio.net.polling import EDGE, POLLRDHUP, Interests, find_endpoint, wait_until
from harness.backends.simulator.tcpip.endpoint import Endpoint, os_error

READ, WRITE = -1, -2
ADD, DELETE, ENABLE, DISABLE, ONESHOT, CLEAR, ERROR, EOF = 0x1, 0x2, 0x4, 0x8, 0x10, 0x20, 0x4000, 0x8000
"""The values of <sys/event.h>."""
_KNOWN_FLAGS = ADD | DELETE | ENABLE | DISABLE | ONESHOT | CLEAR
_MASKS = {READ: select.POLLIN | POLLRDHUP, WRITE: select.POLLOUT}
_kevent: Any = getattr(select, "kevent", None)


class _Filters(Endpoint):
    """What the kernel holds of a kqueue.  It is readable while it has events, so it can be polled itself."""

    file_type = 0

    def __init__(self) -> None:
        super().__init__()
        self._interests = {READ: Interests(), WRITE: Interests()}
        self._added: dict[tuple[int, int], Any] = {}  # a kevent for each filter and descriptor
        self._order = [READ, WRITE]
        for interests in self._interests.values():
            interests.watchers.append(self.wake)

    def apply(self, change: Any) -> None:
        if change.filter not in _MASKS or change.flags & ~_KNOWN_FLAGS or change.fflags:
            refuse("asks kqueue for more than whether a descriptor is readable or writable")
        number, interests = change.ident, self._interests[change.filter]
        endpoint = find_endpoint(number)
        if number not in interests.masks:
            if not change.flags & ADD:
                raise os_error(errno.ENOENT)
            if endpoint is None:
                raise os_error(errno.EBADF)
            self._added[change.filter, number] = _kevent(number, change.filter, change.flags & ~DISABLE)
            interests.add(number, endpoint)
        added = self._added[change.filter, number]
        added.udata = change.udata

        if change.flags & (ADD | ENABLE):
            edge = EDGE if added.flags & CLEAR else 0
            interests.arm(number, _MASKS[change.filter] | edge)
        if change.flags & DISABLE:
            interests.masks[number] = 0
        if change.flags & DELETE:
            interests.remove(number)

    def take(self, most: int) -> list[Any]:
        found: list[Any] = []
        for kind in self._order:
            for number, events in self._interests[kind].take(most - len(found)):
                added = self._added[kind, number]
                flags = added.flags
                if events & (POLLRDHUP | select.POLLHUP):
                    flags |= EOF
                amount = _unread(number) if kind == READ else select.PIPE_BUF
                found.append(_kevent(number, kind, flags, 0, amount, added.udata))
                if flags & ONESHOT:
                    self._interests[kind].remove(number)
        self._order.reverse()  # so that each filter gets its turn, even if `most` is 1
        return found

    def readable(self) -> object:
        return any(interests.readable() for interests in self._interests.values())

    def writable(self) -> object:
        return False

    def close(self) -> None:
        for interests in self._interests.values():
            interests.close()
        super().close()


def _unread(number: int) -> int:
    """Return how many bytes wait.  A listener and a kqueue have no bytes, and report one connection or event."""
    endpoint = find_endpoint(number)
    if endpoint is None or endpoint.failed():  # a read would take the error from the program
        return 0
    try:
        return len(endpoint.recv(1 << 30, socket.MSG_PEEK))
    except OSError:
        return 1


class Kqueue:
    _real: Any = getattr(select, "kqueue", None)

    def __new__(cls) -> Any:
        if running.node is None:
            return cls._real()
        return super().__new__(cls)

    def __init__(self) -> None:
        assert running.node is not None
        self._stack = running.node.stack
        self._kernel = _Filters()
        self._number = self._stack.open(self._kernel)
        self.closed = False

    def close(self) -> None:
        self.closed = True
        self._stack.close(self._number)

    def fileno(self) -> int:
        if self.closed:
            raise ValueError("I/O operation on closed kqueue object")
        return self._number

    def control(self, changes: Iterable[Any] | None, most: int, timeout: float | None = None, /) -> list[Any]:
        self.fileno()  # raises the error of a closed object
        if most < 0:
            raise ValueError(f"Length of eventlist must be 0 or positive, got {most}")
        if timeout is not None and timeout < 0:
            raise ValueError("timeout must be positive or None")
        errors = self._apply(changes or (), most)
        if errors or not most:
            return errors
        end = deadline(timeout)
        with Held(self._kernel):
            while True:
                wait_until(self._kernel.readable, [self._kernel], end)
                found = self._kernel.take(most)
                if found or time_left(end) == 0:
                    return found

    def _apply(self, changes: Iterable[Any], most: int) -> list[Any]:
        """Return an event for each change that fails.  An error for which the result has no room is raised."""
        errors: list[Any] = []
        for change in changes:
            try:
                self._kernel.apply(change)
            except OSError as error:
                if len(errors) == most:
                    raise
                errors.append(_kevent(change.ident, change.filter, ERROR, 0, error.errno, change.udata))
        return errors
