"""Answers DNS on one simulated machine, over UDP and TCP."""

from __future__ import annotations

import socket
from collections.abc import Callable
from contextlib import suppress

from harness.backends.dns.service import NameService
from harness.backends.dns.session import SESSIONS_MAX, UNSENT_BYTES_MAX, Session
from harness.backends.dns.settings import PORT, RESOLVER, UDP_BYTES_MAX
from harness.backends.simulator.tcpip.stack import Stack
from harness.backends.simulator.tcpip.streams import StreamEndpoint
from harness.backends.simulator.tcpip.tcp import BUFFER_BYTES
from harness.backends.simulator.tcpip.udp import DatagramEndpoint


def serve_names(stack: Stack, service: NameService) -> None:
    """If a program has taken the port already, that program gets the queries."""
    for serve in (_serve_udp, _serve_tcp):
        with suppress(OSError):
            serve(stack, service)


def _serve_udp(stack: Stack, service: NameService) -> None:
    node = stack.node
    endpoint = DatagramEndpoint(stack, socket.AF_INET, socket.IPPROTO_UDP)

    def answer_queries() -> None:
        while endpoint.has_input():
            query, asker = endpoint.recvfrom(UDP_BYTES_MAX, 0)
            message, delay_ns = service.reply(node.place.number, query, node.now, over_tcp=False)
            if message is None:
                continue
            if delay_ns:
                node.at(node.now + delay_ns, endpoint.sendto, message, 0, asker)
            else:
                endpoint.sendto(message, 0, asker)

    endpoint.bind((RESOLVER, PORT))
    endpoint.watchers.append(answer_queries)


def _serve_tcp(stack: Stack, service: NameService) -> None:
    node = stack.node
    listener = StreamEndpoint(stack, socket.AF_INET, socket.IPPROTO_TCP)
    connections: set[_Connection] = set()

    def reply(query: bytes) -> tuple[bytes | None, int]:
        return service.reply(node.place.number, query, node.now, over_tcp=True)

    def accept_all() -> None:
        while listener.readable():
            endpoint, _ = listener.accept()
            if len(connections) < SESSIONS_MAX:
                connections.add(_Connection(stack, endpoint, reply, on_close=connections.discard))
            else:
                endpoint.close()

    listener.bind((RESOLVER, PORT))
    listener.listen(SESSIONS_MAX)
    listener.watchers.append(lambda: node.at(node.now, accept_all))


class _Connection:
    """The `Channel` of a session.  It works in events of its own, because TCP wakes it in the middle of a segment."""

    def __init__(
        self,
        stack: Stack,
        endpoint: StreamEndpoint,
        reply: Callable[[bytes], tuple[bytes | None, int]],
        on_close: Callable[[_Connection], None],
    ) -> None:
        self._node, self._endpoint, self._on_close = stack.node, endpoint, on_close
        self._unsent = bytearray()
        self._has_input_ended = self._is_closing = self._is_closed = False
        self._session = Session(self, reply)
        endpoint.watchers.append(self._work_soon)
        self._work_soon()

    def send(self, data: bytes) -> None:
        if not self._is_closing:
            self._unsent += data
            self._work_soon()

    def close(self) -> None:
        self._is_closing = True
        self._work_soon()

    def later(self, delay_ns: int, call: Callable[..., object], *arguments: object) -> None:
        self._node.at(self._node.now + delay_ns, call, *arguments)

    def _work_soon(self) -> None:
        if not self._is_closed:
            self.later(0, self._work)

    def _work(self) -> None:
        if self._is_closed:
            return
        try:
            self._read()
            while self._unsent and self._endpoint.writable():
                del self._unsent[: self._endpoint.send(bytes(self._unsent), 0)]
        except OSError:  # the asker has reset the connection
            self._end()
            return
        if (self._is_closing and not self._unsent) or len(self._unsent) > UNSENT_BYTES_MAX:
            self._end()

    def _read(self) -> None:
        while not self._has_input_ended and self._endpoint.readable():
            if data := self._endpoint.recv(BUFFER_BYTES, 0):
                self._session.receive(data)
            else:
                self._has_input_ended = True
                self._session.end_input()

    def _end(self) -> None:
        self._is_closing = self._is_closed = True
        self._endpoint.close()
        self._on_close(self)
