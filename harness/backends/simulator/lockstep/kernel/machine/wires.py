"""Watches our ends of the pipes and pairs of sockets whose other ends a program has."""

from __future__ import annotations

import select
from collections.abc import Callable
from itertools import count

INPUT = select.EPOLLIN | select.EPOLLRDHUP | select.EPOLLET


class Wires:
    """`has_news` says that the program may have something to do, and so must be settled."""

    def __init__(self) -> None:
        self.has_news = False
        self._epoll = select.epoll()
        self._numbers = count()
        self._readers: dict[int, tuple[int, Callable[[int], None]]] = {}

    def watch(self, descriptor: int, read: Callable[[int], None]) -> None:
        """`collect` calls `read` with the events, once after each change.  So it must take all that is there."""
        self._epoll.register(descriptor, INPUT)
        self._readers[descriptor] = next(self._numbers), read

    def forget(self, descriptor: int) -> None:
        self._epoll.unregister(descriptor)
        del self._readers[descriptor]

    def collect(self) -> None:
        """Take what the program has written, from the oldest descriptor to the newest."""
        changes = self._epoll.poll(0, len(self._readers) + 1)  # by default, Python allocates room for 1,023
        if len(changes) == 1:  # the usual change, kept short
            descriptor, events = changes[0]
            _, read = self._readers[descriptor]
            read(events)
        elif changes:
            for _, read, events in sorted((*self._readers[descriptor], events) for descriptor, events in changes):
                read(events)

    def close(self) -> None:
        self._epoll.close()
