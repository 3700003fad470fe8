"""The resolver's end of one TCP connection (RFC 7766).  It has no clock and no socket."""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from harness.plan.limits import SECOND

LENGTH_BYTES = 2
IDLE_NS = 30 * SECOND
SESSIONS_MAX = 256
"""Of one node.  A further connection is closed at once."""
UNSENT_BYTES_MAX = 1 << 20
"""A connection whose asker leaves more unread is closed."""
DELAYED_MAX = 10_000
"""Further late answers are lost."""


class Channel(Protocol):
    """What a session needs of its connection.  After the close, `send` and `close` must do nothing."""

    def send(self, data: bytes) -> None: ...
    def close(self) -> None: ...
    def later(self, delay_ns: int, call: Callable[..., object], *arguments: object) -> None: ...


class Session:
    """`reply` returns the answer to a query, if it gets one, and its delay.  A late answer holds up no other."""

    def __init__(self, channel: Channel, reply: Callable[[bytes], tuple[bytes | None, int]]) -> None:
        self._channel, self._reply = channel, reply
        self._received = bytearray()
        self._queries = 0
        self._delayed = 0
        self._has_ended = False
        channel.later(IDLE_NS, self._close_if_idle, 0)

    def receive(self, data: bytes) -> None:
        """Each message follows its length, and the data may end anywhere."""
        received = self._received
        received += data
        while len(received) >= (end := LENGTH_BYTES + int.from_bytes(received[:LENGTH_BYTES])):
            query = bytes(received[LENGTH_BYTES:end])
            del received[:end]
            self._answer(query)

    def end_input(self) -> None:
        """An asker that has closed its direction still gets the late answers."""
        self._has_ended = True
        if not self._delayed:
            self._channel.close()

    def _answer(self, query: bytes) -> None:
        self._queries += 1
        message, delay_ns = self._reply(query)
        if message is None:
            return
        framed = len(message).to_bytes(LENGTH_BYTES) + message
        if not delay_ns:
            self._channel.send(framed)
        elif self._delayed < DELAYED_MAX:
            self._delayed += 1
            self._channel.later(delay_ns, self._send_late, framed)

    def _send_late(self, framed: bytes) -> None:
        self._delayed -= 1
        self._channel.send(framed)
        if self._has_ended:
            self.end_input()

    def _close_if_idle(self, queries_before: int) -> None:
        if self._queries == queries_before:
            self._channel.close()
        elif not self._has_ended:
            self._channel.later(IDLE_NS, self._close_if_idle, self._queries)
