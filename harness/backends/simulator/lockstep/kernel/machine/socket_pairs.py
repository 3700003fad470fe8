"""What a program holds in place of a TCP or UDP socket: one end of a real pair of Unix sockets.

The kernel's TCP has real timers and draws ports, so it cannot repeat.  We answer each call on such a socket from an
endpoint of the simulated stack in `tcpip`, and no data passes through the pair.  The pair has two other uses.  It
tells us when the program's last descriptor is closed.  And it shows the endpoint's state to `poll` and `epoll`:

    readable        the program's end has unread bytes, the bells.  Each new bell is an edge for epoll
    not writable    its send buffer is full of filler
    POLLRDHUP       our end is shut down for writing
    POLLHUP         our end is shut down in both directions
    POLLERR         our end is closed with unread input.  So we always leave one byte unread

We can change the program's end only during a call, when we have a copy of its descriptor.  That is enough, because a
socket stops being readable or writable only through its own calls.

The last three states are for ever, and the pair is then spent.  A socket that connects again gets a new pair.  For the
same reason, the error of a UDP socket shows as readable, and not as POLLERR.
"""

from __future__ import annotations

import os
import select
import socket
from contextlib import AbstractContextManager, nullcontext

from harness.backends.simulator.lockstep.kernel.machine.socket_table import LOW_WATER, NO_SIGNAL
from harness.backends.simulator.lockstep.kernel.machine.wires import Wires
from harness.backends.simulator.tcpip.inet import InetEndpoint, Option
from harness.backends.simulator.tcpip.stack import Stack
from harness.backends.simulator.tcpip.streams import StreamEndpoint

OUR_BUFFER_BYTES, THEIR_BUFFER_BYTES = 104 * 1024, 16 * 1024
"""The send buffers.  Linux doubles the numbers.  They are set, because the default differs between machines."""
FILLER = bytes(THEIR_BUFFER_BYTES // 2 + 1)
"""A Unix socket is writable while at most a quarter of its send buffer is in use."""
BYTE = b"\0"


class Pairs:
    """The sockets of all programs of one machine, by their inodes.  So one may be duplicated, inherited or sent.

    A socket tells of the interfaces of the network `namespace` in which it was made.
    """

    def __init__(self, stack: Stack, namespace: AbstractContextManager[None] | None = None) -> None:
        self.stack = stack
        self.namespace = namespace or nullcontext()
        self.by_inode: dict[int, Pair] = {}
        self.wires = Wires()

    def collect(self) -> None:
        """Close the endpoints whose programs have closed their sockets."""
        self.wires.collect()
        self.stack.deliver_looped()

    def hand_over(self, user: Wires, heir: Wires) -> None:
        """A program has ended.  Those of its sockets that are still open have been sent to another program."""
        for pair in [pair for pair in self.by_inode.values() if pair.user is user]:
            pair.user = heir
            if not pair.is_watched:
                pair.discard()

    def close(self) -> None:
        for pair in list(self.by_inode.values()):
            pair.discard()
        self.wires.close()


class Pair:
    """`user` belongs to the program that has last used the socket.  `options` has those that the endpoint does not.

    The maker passes `theirs` on to the program, and closes it.  Any copy would hide the program's own close.
    """

    def __init__(self, endpoint: InetEndpoint, pairs: Pairs, user: Wires, options: dict[Option, bytes]) -> None:
        self.endpoint = endpoint
        self.user = user
        self.options = options
        self.is_spent = False
        self.is_watched = True
        self._pairs = pairs
        self.namespace = pairs.namespace
        with self.namespace:
            self._ours, self.theirs = socket.socketpair()
        self._ours.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, OUR_BUFFER_BYTES)
        self.theirs.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, THEIR_BUFFER_BYTES)
        self._ours.setblocking(False)
        self.theirs.send(BYTE)
        self.inode = os.fstat(self.theirs.fileno()).st_ino
        self._bells = 0
        self._arrivals: object = None
        self._is_filled = False
        self._has_hung_up = False
        self._shows_error = False
        endpoint.blocks = False
        endpoint.watchers.append(self.follow)
        pairs.by_inode[self.inode] = self
        pairs.wires.watch(self._ours.fileno(), self._notice_close)

    @property
    def machine_ip(self) -> str:
        return self._pairs.stack.ip

    def low_water(self) -> int:
        """Return the number of bytes that a read of TCP waits for."""
        return max(1, int.from_bytes(self.options.get(LOW_WATER, b""), "little", signed=True))

    def _is_readable(self) -> object:
        endpoint = self.endpoint
        if LOW_WATER in self.options and isinstance(endpoint, StreamEndpoint) and endpoint.connection:
            return endpoint.ended() or len(endpoint.connection.received) >= self.low_water()
        return endpoint.readable()

    def is_writable(self) -> object:
        """Whether a write would not wait, also because it would fail."""
        endpoint = self.endpoint
        if not isinstance(endpoint, StreamEndpoint):
            return True
        if endpoint.connection is None:
            return not endpoint.listening
        return endpoint.writable() or endpoint.connection.fin_sent

    def follow(self) -> None:
        """Show what the endpoint has gained."""
        if not self.is_watched:
            return
        endpoint = self.endpoint
        if endpoint.readable():
            self.user.has_news = True  # a read that waits takes the bytes below the low-water mark, too
        if self._is_readable():
            arrivals = endpoint.arrivals()
            if arrivals != self._arrivals or not self._bells:
                self._arrivals = arrivals
                self._ring()
        if self._is_filled and self.is_writable():
            self._is_filled = False
            self._ours.recv(len(FILLER) + len(BYTE))
            self.user.has_news = True
        if endpoint.ended():
            self._show_end()

    def _ring(self) -> None:
        try:
            self._bells += self._ours.send(BYTE, NO_SIGNAL)
        except (BlockingIOError, ConnectionError):  # hundreds of bells are unread, or the pair is shut down
            return

    def _show_end(self) -> None:
        self.is_spent = True
        self.user.has_news = True
        if self.endpoint.failed():
            self._shows_error = True
            self._close()  # now, because we will not learn of the program's close
        elif self._has_hung_up:
            return
        elif self.endpoint.hung_up():
            self._has_hung_up = True
            self._ours.shutdown(socket.SHUT_RDWR)
        else:
            self._ours.shutdown(socket.SHUT_WR)

    def after_call(self, theirs: int) -> None:
        """Show what the endpoint has lost through a call.  `theirs` is our copy of the program's descriptor."""
        endpoint = self.endpoint
        if self._shows_error and not endpoint.failed():
            self._shows_error = False
            with socket.socket(fileno=os.dup(theirs)) as copy:
                copy.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        if not self.is_watched or self._has_hung_up:
            return
        needed_bells = 1 if self._is_readable() else 0
        if self._bells > needed_bells:
            self._bells -= len(os.read(theirs, self._bells - needed_bells))
        if not self.is_writable():
            if not self._is_filled:
                self._is_filled = True
                os.write(theirs, FILLER)
                os.write(theirs, BYTE)  # on its own, because an unread byte keeps all of its write in the buffer
        elif self._is_filled:
            self.follow()

    def _notice_close(self, events: int) -> None:
        """After our own shutdown, EPOLLHUP says nothing.  But a close with unread bells is an error at our end."""
        sign = select.EPOLLERR if self._has_hung_up and self._bells else select.EPOLLHUP
        if events & sign:
            self._close()
            self.discard()

    def _close(self) -> None:
        """The endpoint still answers calls afterwards."""
        self._unwatch()
        self.endpoint.close()

    def _unwatch(self) -> None:
        if self.is_watched:
            self.is_watched = False
            self.endpoint.watchers.remove(self.follow)
            self._pairs.wires.forget(self._ours.fileno())
            self._ours.close()

    def discard(self) -> None:
        """Forget the pair, but leave its endpoint as it is."""
        self._unwatch()
        del self._pairs.by_inode[self.inode]
