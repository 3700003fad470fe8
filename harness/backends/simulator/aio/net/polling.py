"""`select`, `poll` and `epoll` on a node's descriptors, with waits in virtual time.  `selectors` uses them.

All three ask `events_of` for the state of an endpoint.  `select` and `poll` watch their endpoints only during a call.
An epoll object watches them from `register` on, and keeps a ready list as Linux does.  A descriptor enters that list
at a change that leaves it with events.  When it is reported, a level-triggered one stays in the list, an edge-triggered
one leaves it, and a one-shot is disarmed.
"""

from __future__ import annotations

import errno
import select
import threading
from collections.abc import Callable, Iterable
from functools import partial
from select import POLLERR, POLLHUP, POLLIN, POLLNVAL, POLLOUT, POLLPRI, POLLRDNORM, POLLWRNORM
from typing import Any, NamedTuple, Self, TypeVar

from harness.backends.simulator.aio import running
from harness.backends.simulator.aio.fence import refuse
from harness.backends.simulator.aio.net.blocking import Held, deadline, time_left, wait_for_change
from harness.backends.simulator.aio.threads import Waiters, give_way
from harness.backends.simulator.tcpip.endpoint import Endpoint, os_error
from harness.backends.simulator.tcpip.stack import FIRST_DESCRIPTOR

T = TypeVar("T")
POLLRDHUP, EDGE, ONE_SHOT = 0x2000, 1 << 31, 1 << 30
"""Linux's values.  The other bits of epoll are those of poll."""
SPINS_MAX = 100
SPIN_NS = (100_000, 50_000_000)
"""After SPINS_MAX polls without a wait, a thread rests: first briefly, then twice as long each time.  So time passes
in a loop around a descriptor that is always ready."""
WHAT = "an event on a descriptor"
_this_thread = threading.local()


def number_of(file: Any) -> int:
    if not isinstance(file, int) and not hasattr(file, "fileno"):
        raise TypeError("argument must be an int, or have a fileno() method.")
    number = file if isinstance(file, int) else int(file.fileno())
    if number < 0:
        raise ValueError(f"file descriptor cannot be a negative integer ({number})")
    return number


def find_endpoint(number: int) -> Endpoint | None:
    if number < FIRST_DESCRIPTOR:
        refuse("waits for a real file descriptor")
    if running.node is None:
        return None
    return running.node.stack.sockets.get(number)


def events_of(endpoint: Endpoint | None, wanted: int) -> int:
    """Errors and hang-ups are reported even if they are not wanted."""
    if endpoint is None:
        return POLLNVAL
    events = 0
    if endpoint.failed():
        events |= POLLERR
    if endpoint.hung_up():
        events |= POLLHUP
    if endpoint.has_input():
        events |= wanted & (POLLIN | POLLRDNORM)
    if wanted & (POLLOUT | POLLWRNORM) and endpoint.writable():
        events |= wanted & (POLLOUT | POLLWRNORM)
    if wanted & POLLRDHUP and endpoint.ended():
        events |= POLLRDHUP
    return events


def wait_until(ready: Callable[[], object], endpoints: Iterable[Endpoint | None], end: int | None) -> None:
    watched = [endpoint for endpoint in endpoints if endpoint is not None]
    with Held(*watched):
        if time_left(end) == 0 or ready():
            _count_spin()
        else:
            _this_thread.spins = 0
            wait_for_change(ready, watched, end, WHAT)


def _count_spin() -> None:
    """Count a poll that does not wait."""
    spins = getattr(_this_thread, "spins", 0) + 1
    _this_thread.spins = spins
    if spins % SPINS_MAX:
        give_way()
        return
    shortest_ns, longest_ns = SPIN_NS
    doublings = min(spins // SPINS_MAX - 1, 16)
    Waiters().wait(min(shortest_ns << doublings, longest_ns), WHAT)


def _poll(wanted: dict[int, int], seconds: float | None, ending: int = -1) -> dict[int, int]:
    """Return the events of each descriptor that has some.  `ending` are those that end the wait if not wanted."""
    endpoints = {number: find_endpoint(number) for number in wanted}
    end = deadline(seconds)

    def ready() -> bool:
        return any(events_of(endpoints[number], mask) & (mask | ending) for number, mask in wanted.items())

    while True:
        wait_until(ready, endpoints.values(), end)
        endpoints = {number: find_endpoint(number) for number in wanted}  # another thread may have closed one
        if time_left(end) == 0 or ready():
            break
    found = {number: events_of(endpoints[number], mask) for number, mask in wanted.items()}
    return {number: events for number, events in found.items() if events}


def select_(
    readers: Iterable[T], writers: Iterable[T], others: Iterable[T], seconds: float | None = None, /
) -> tuple[list[T], ...]:
    if seconds is not None and seconds < 0:
        raise ValueError("timeout must be non-negative")
    masks = (POLLIN | POLLHUP | POLLERR, POLLOUT | POLLERR, POLLPRI)
    groups = [[(file, number_of(file)) for file in files] for files in (readers, writers, others)]
    wanted: dict[int, int] = {}
    for group, mask in zip(groups, masks, strict=True):
        for _, number in group:
            if find_endpoint(number) is None:
                raise os_error(errno.EBADF)
            wanted[number] = wanted.get(number, 0) | mask
    found = _poll(wanted, seconds, ending=POLLNVAL)
    result = []
    for group, mask in zip(groups, masks, strict=True):
        ready = mask | POLLNVAL  # a descriptor that was closed during the wait counts as ready
        result.append([file for file, number in group if found.get(number, 0) & ready])
    return tuple(result)


class Poll:
    def __init__(self) -> None:
        self._wanted: dict[int, int] = {}
        self._in_use = False

    def register(self, file: Any, mask: int = POLLIN | POLLPRI | POLLOUT, /) -> None:
        self._wanted[number_of(file)] = mask

    def modify(self, file: Any, mask: int, /) -> None:
        if number_of(file) not in self._wanted:
            raise os_error(errno.ENOENT)
        self.register(file, mask)

    def unregister(self, file: Any, /) -> None:
        del self._wanted[number_of(file)]

    def poll(self, ms: float | None = None, /) -> list[tuple[int, int]]:
        if self._in_use:
            raise RuntimeError("concurrent poll() invocation")
        self._in_use = True
        try:
            seconds = None if ms is None or ms < 0 else ms / 1000
            found = _poll(self._wanted.copy(), seconds)  # another thread may register meanwhile
            return list(found.items())
        finally:
            self._in_use = False


class _Watched(NamedTuple):
    endpoint: Endpoint
    watcher: Callable[[], None]


class Interests(Endpoint):
    """What the kernel holds of an epoll object.  It is readable while it has events, so it can be polled itself."""

    file_type = 0

    def __init__(self) -> None:
        super().__init__()
        self.masks: dict[int, int] = {}
        """A one-shot that has fired has 0."""
        self._watched: dict[int, _Watched] = {}
        self._arrivals: dict[int, object] = {}
        self._ready_list: dict[int, None] = {}  # the descriptors that may have events, oldest first

    def add(self, number: int, endpoint: Endpoint) -> None:
        watcher = partial(self.notice, number)
        self._watched[number] = _Watched(endpoint, watcher)
        endpoint.watchers.append(watcher)

    def arm(self, number: int, mask: int) -> None:
        self.masks[number] = mask | POLLERR | POLLHUP
        self._arrivals[number] = None  # so the present state counts as an edge
        self.notice(number)

    def remove(self, number: int) -> None:
        endpoint, watcher = self._watched.pop(number)
        endpoint.watchers.remove(watcher)
        self._ready_list.pop(number, None)
        del self.masks[number], self._arrivals[number]

    def notice(self, number: int) -> None:
        """The endpoint has changed."""
        endpoint = self._watched[number].endpoint
        if not endpoint.descriptors:  # Linux, too, forgets a closed file
            self.remove(number)
            return
        mask = self.masks[number]
        if mask & EDGE:
            arrivals = endpoint.arrivals()
            has_new_input = arrivals != self._arrivals[number]
            self._arrivals[number] = arrivals
            if not has_new_input and not mask & POLLOUT:  # for a writer, each change counts as an edge
                return
        if self._events(number):
            self._ready_list[number] = None
            self.wake()

    def _events(self, number: int) -> int:
        mask = self.masks[number]
        if not mask:
            return 0
        return events_of(self._watched[number].endpoint, mask)

    def readable(self) -> object:
        return any(map(self._events, self._ready_list))

    def writable(self) -> object:
        return False

    def take(self, most: int) -> list[tuple[int, int]]:
        """A level-triggered descriptor goes to the end of the line, so that each gets its turn."""
        found: list[tuple[int, int]] = []
        for number in list(self._ready_list):
            if len(found) == most:
                break
            del self._ready_list[number]
            if events := self._events(number):
                found.append((number, events))
                if self.masks[number] & ONE_SHOT:
                    self.masks[number] = 0
                elif not self.masks[number] & EDGE:
                    self._ready_list[number] = None
        return found

    def close(self) -> None:
        for number in list(self.masks):
            self.remove(number)
        super().close()


class Epoll:
    _real: Any = getattr(select, "epoll", None)

    def __new__(cls, sizehint: int = -1, flags: int = 0) -> Any:
        if running.node is None:
            return cls._real(sizehint, flags)
        return super().__new__(cls)

    def __init__(self, sizehint: int = -1, flags: int = 0) -> None:
        assert running.node is not None
        self._stack = running.node.stack
        self._kernel = Interests()
        self._number = self._stack.open(self._kernel)
        self.closed = False

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self.closed = True
        self._stack.close(self._number)

    def fileno(self) -> int:
        if self.closed:
            raise ValueError("I/O operation on closed epoll object")
        return self._number

    def _target(self, file: Any, *, registered: bool) -> tuple[int, Endpoint]:
        own = self.fileno()
        number = number_of(file)
        endpoint = find_endpoint(number)
        if endpoint is None:
            raise os_error(errno.EBADF)
        if number == own:
            raise os_error(errno.EINVAL)
        if registered and number not in self._kernel.masks:
            raise os_error(errno.ENOENT)
        if not registered and number in self._kernel.masks:
            raise os_error(errno.EEXIST)
        return number, endpoint

    def register(self, fd: Any, eventmask: int = POLLIN | POLLPRI | POLLOUT) -> None:
        number, endpoint = self._target(fd, registered=False)
        self._kernel.add(number, endpoint)
        self._kernel.arm(number, eventmask)

    def modify(self, fd: Any, eventmask: int) -> None:
        number, _ = self._target(fd, registered=True)
        self._kernel.arm(number, eventmask)

    def unregister(self, fd: Any) -> None:
        number, _ = self._target(fd, registered=True)
        self._kernel.remove(number)

    def poll(self, timeout: float | None = None, maxevents: int = -1) -> list[tuple[int, int]]:
        self.fileno()  # raises the error of a closed object
        if maxevents < 1 and maxevents != -1:
            raise ValueError(f"maxevents must be greater than 0, got {maxevents}")
        end = deadline(None if timeout is None or timeout < 0 else timeout)
        with Held(self._kernel):
            while True:
                wait_until(self._kernel.readable, [self._kernel], end)
                found = self._kernel.take(maxevents)
                if found or time_left(end) == 0:
                    return found
