"""Answers DNS in the network of each real node, over UDP and TCP."""

from __future__ import annotations

import asyncio
import socket
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Protocol, cast

from harness.backends.dns.session import DELAYED_MAX, SESSIONS_MAX, UNSENT_BYTES_MAX, Session
from harness.backends.dns.settings import UDP_BYTES_MAX


class Reply(Protocol):
    """As `NameService.reply`."""

    def __call__(self, asker: int, message: bytes, now: int, /, *, over_tcp: bool) -> tuple[bytes | None, int]: ...


class Resolver:
    """It has its own thread and loop, because the run's loop stands still between the steps of a script."""

    def __init__(self, reply: Reply) -> None:
        self._reply = reply
        self._listeners: list[socket.socket] = []
        self._servers: list[asyncio.Server] = []
        self._connections: dict[int, set[asyncio.Transport]] = {}  # by the node
        self._delayed = 0
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()

    def serve(self, listener: socket.socket, node: int) -> None:
        """Take over a bound socket of UDP or TCP in the node's network."""
        listener.setblocking(False)
        self._listeners.append(listener)
        if listener.type == socket.SOCK_DGRAM:
            self._loop.call_soon_threadsafe(self._loop.add_reader, listener, self._answer, listener, node)
            return
        connections = self._connections.setdefault(node, set())
        connect = partial(_Connection, partial(self._reply_now, node, over_tcp=True), connections)
        listening = self._loop.create_server(connect, sock=listener, backlog=SESSIONS_MAX)
        self._servers.append(asyncio.run_coroutine_threadsafe(listening, self._loop).result())

    def _reply_now(self, node: int, query: bytes, *, over_tcp: bool) -> tuple[bytes | None, int]:
        return self._reply(node, query, time.monotonic_ns(), over_tcp=over_tcp)

    def _answer(self, listener: socket.socket, node: int) -> None:
        with suppress(OSError):
            query, asker = listener.recvfrom(UDP_BYTES_MAX)
            message, delay_ns = self._reply_now(node, query, over_tcp=False)
            if message is None:
                return
            if not delay_ns:
                listener.sendto(message, asker)
            elif self._delayed < DELAYED_MAX:
                self._delayed += 1
                self._loop.call_later(delay_ns / 1e9, self._send_late, listener, message, asker)

    def _send_late(self, listener: socket.socket, message: bytes, asker: tuple[str, int]) -> None:
        self._delayed -= 1
        with suppress(OSError):
            listener.sendto(message, asker)

    def close(self) -> None:
        asyncio.run_coroutine_threadsafe(self._close_connections(), self._loop).result()
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()
        for listener in self._listeners:
            listener.close()

    async def _close_connections(self) -> None:
        """An open socket would keep its node's network namespace."""
        for listener in self._listeners:
            self._loop.remove_reader(listener)
        while accepting := asyncio.all_tasks() - {asyncio.current_task()}:
            await asyncio.wait(accepting)
        for server in self._servers:
            server.close()
        for transport in set().union(*self._connections.values()):
            transport.abort()
        await asyncio.sleep(0)  # a transport closes its socket in the next round


class _Connection(asyncio.Protocol):
    """The `Channel` of a session.  While it is open, its transport is among the node's `connections`."""

    def __init__(self, reply: Callable[[bytes], tuple[bytes | None, int]], connections: set[asyncio.Transport]) -> None:
        self._connections = connections
        self._session = Session(self, reply)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._connections.add(self._transport)
        if len(self._connections) > SESSIONS_MAX:
            self._transport.abort()

    def data_received(self, data: bytes) -> None:
        self._session.receive(data)

    def eof_received(self) -> bool:
        self._session.end_input()
        return True

    def connection_lost(self, error: Exception | None) -> None:
        self._connections.discard(self._transport)

    def send(self, data: bytes) -> None:
        if self._transport.is_closing():
            return
        self._transport.write(data)
        if self._transport.get_write_buffer_size() > UNSENT_BYTES_MAX:
            self._transport.abort()

    def close(self) -> None:
        self._transport.close()

    def later(self, delay_ns: int, call: Callable[..., object], *arguments: object) -> None:
        asyncio.get_running_loop().call_later(delay_ns / 1e9, call, *arguments)
