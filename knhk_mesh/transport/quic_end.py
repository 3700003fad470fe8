"""One end of a QUIC connection: aioquic's connection with a timer, a socket and a `Handler`.

Datagrams are processed one by one with `take_in`.  Then `pump` passes their data to the handler in one piece, and sends
the answers.
"""

from __future__ import annotations

import asyncio
import time
from collections import Counter
from collections.abc import Callable
from typing import Any

from aioquic.quic.connection import QuicConnection
from aioquic.quic.events import ConnectionTerminated, HandshakeCompleted, QuicEvent, StreamDataReceived

from knhk_mesh.transport.carrier import Address, Handler
from knhk_mesh.transport.timers import Timer


class QuicEnd:
    """One end of a QUIC connection, as a `Connection`.

    `on_event` gets all events except received data and the end of the connection.  It may close the connection.
    """

    def __init__(
        self,
        quic: QuicConnection,
        *,
        streams: tuple[int, int],
        send: Callable[[bytes, Address], None],
        on_event: Callable[[QuicEvent], None],
        on_close: Callable[[], None],
        handler: Handler,
        counters: Counter[str],
    ) -> None:
        self.quic = quic
        self.handler = handler
        self.remote_host = ""
        self._in_stream, self._out_stream = streams
        self._send = send
        self._on_event = on_event
        self._on_close = on_close
        self._counters = counters
        self._loop = asyncio.get_running_loop()
        self._timer: Timer | None = None
        self._chunks: list[bytes] = []
        self._pumping = False
        self._transmitting: asyncio.Handle | None = None
        self._is_made = False
        self.has_heard = False
        self.is_closed = False

    def take_in(self, data: bytes, address: Address, now: float) -> None:
        """Process a datagram.  Call `pump` afterwards."""
        if not self.is_closed:
            self.has_heard = True
            self.remote_host = self.remote_host or address[0]
            self._guarded(self.quic.receive_datagram, data, address, now)

    def _guarded(self, call: Callable[..., Any], *arguments: Any) -> Any:
        """Call aioquic.  If received bytes lead to any exception, only this connection ends."""
        try:
            return call(*arguments)
        except Exception:
            self.fail("broken")
            return None

    def fail(self, reason: str) -> None:
        """Close the connection, and call the handler's `closed`."""
        if not self.is_closed:
            self.close()
            self.handler.closed(reason)

    def write(self, data: bytes) -> None:
        """Send data on the outgoing stream.  Data written in one turn of the event loop is sent together."""
        if self.is_closed:
            return
        try:
            self.quic.send_stream_data(self._out_stream, data)
        except (RuntimeError, ValueError):  # the other end has stopped our stream, which this protocol never does
            self._loop.call_soon(self.fail, "broken")
            return
        if not self._pumping and self._transmitting is None:
            self._transmitting = self._loop.call_soon(self._transmit)

    def close(self) -> None:
        """Close the connection, and send one message about it.

        If the message is lost, the other end notices the silence.
        """
        if self.is_closed:
            return
        self.is_closed = True
        if self.has_heard:  # otherwise the message could reach another program on that port as a first datagram
            self._say_so()
        for handle in (self._timer, self._transmitting):
            if handle is not None:
                handle.cancel()
        self._on_close()

    def _say_so(self) -> None:
        try:
            self.quic.close()
            for data, address in self.quic.datagrams_to_send(time.monotonic()):
                self._send(data, address)
        except Exception:  # the connection ends here, whatever its state
            self._counters["broken"] += 1

    def pump(self) -> None:
        """Pass received data to the handler, then send the answers."""
        if self._pumping or self.is_closed:
            return
        self._pumping = True
        try:
            event = self.quic.next_event()
            while event is not None and not self.is_closed:
                self._handle(event)
                event = self.quic.next_event()
            self._hand_on()
        finally:
            self._pumping = False
        self._transmit()

    def _handle(self, event: QuicEvent) -> None:
        if isinstance(event, StreamDataReceived):
            if event.stream_id != self._in_stream:
                self.fail("bad-stream")
                return
            self._chunks.append(event.data)
            if event.end_stream:
                self._hand_on()
                self.fail("closed")
        elif isinstance(event, ConnectionTerminated):
            self._hand_on()
            self.fail("closed" if self._is_made else "handshake-failed")
        else:
            self._is_made = self._is_made or isinstance(event, HandshakeCompleted)
            self._on_event(event)

    def _hand_on(self) -> None:
        if self._chunks and not self.is_closed:
            data = b"".join(self._chunks)
            self._chunks.clear()
            self.handler.received(data)

    def _transmit(self) -> None:
        if self._transmitting is not None:
            self._transmitting.cancel()
            self._transmitting = None
        if self.is_closed:
            return
        for data, address in self._guarded(self.quic.datagrams_to_send, time.monotonic()) or ():
            self._send(data, address)
        if not self.is_closed:
            self._set_timer()

    def _set_timer(self) -> None:
        """Set the timer for aioquic.  An earlier timer is kept: when it fires, it is set again."""
        at = self.quic.get_timer()
        if at is None:
            return
        if self._timer is not None:
            if self._timer.at <= at:
                return
            self._timer.cancel()
        self._timer = Timer(self._loop, at, self._fire)

    def _fire(self) -> None:
        assert self._timer is not None
        now = max(self._timer.at, time.monotonic())
        self._timer = None
        due = self.quic.get_timer()
        if due is not None and due <= now:
            self._guarded(self.quic.handle_timer, now)
            self.pump()
        else:
            self._set_timer()
