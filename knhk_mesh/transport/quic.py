"""Sends frames over QUIC, with aioquic's connection (`quic_end`) and own sockets (`datagrams`).

aioquic's asyncio classes process one datagram in each turn of the event loop.  This module reads up to DRAIN_MAX
datagrams, processes all of them, and then sends the answers.  There is one unidirectional stream in each direction.
The dialler's has the frames, the acceptor's has the greeting and the acknowledgements.
"""

from __future__ import annotations

import asyncio
import socket
import ssl
import time
from collections import Counter
from typing import Any

from aioquic.buffer import Buffer  # type: ignore[attr-defined]
from aioquic.quic.configuration import SMALLEST_MAX_DATAGRAM_SIZE, QuicConfiguration
from aioquic.quic.connection import QuicConnection
from aioquic.quic.events import (
    ConnectionIdIssued,
    ConnectionIdRetired,
    HandshakeCompleted,
    ProtocolNegotiated,
    QuicEvent,
)
from aioquic.quic.packet import QuicPacketType, QuicProtocolVersion, encode_quic_version_negotiation, pull_quic_header

from knhk_mesh.identity import AgentId
from knhk_mesh.transport import TransportConfig
from knhk_mesh.transport.acceptor import Acceptor
from knhk_mesh.transport.base import BaseTransport
from knhk_mesh.transport.carrier import Address, DialledConnection, Handler, join_address, reason_of, split_address
from knhk_mesh.transport.certificate import agent_of, is_certificate_of, make_certificate
from knhk_mesh.transport.datagrams import Ancillary, Datagram, DatagramSocket, Send, connected_socket
from knhk_mesh.transport.listening import bind_all
from knhk_mesh.transport.names import socket_address
from knhk_mesh.transport.other_transport import accepts_tcp
from knhk_mesh.transport.quic_end import QuicEnd

ALPN = "knhk"
IDLE_S = 10.0
INITIAL_RTT_S = 0.05
"""The first datagram is repeated after twice this time if it was lost."""
STREAM_BYTES_MAX = 256 * 1024
"""The bytes that a dialler may send at first. aioquic doubles the limit as the bytes arrive.

It is small because an unauthenticated dialler can leave out the first byte, and this node must then buffer the others.
"""
DIALLER_STREAM, ACCEPTOR_STREAM = 2, 3
"""The first unidirectional stream of a QUIC client, and of a server (RFC 9000, 2.1)."""


class QuicTransport(BaseTransport):
    """The transport over QUIC.  `BaseTransport` explains the arguments."""

    def __init__(self, *, seed: bytes, **options: Any) -> None:
        super().__init__(seed=seed, **options)
        certificate, key = make_certificate(seed)
        limits = _limits(self._config)
        # No authority signs the certificates.  The certificate is compared with the agent id after the handshake.
        self._dialling = QuicConfiguration(is_client=True, verify_mode=ssl.CERT_NONE, **limits)
        self._accepting = QuicConfiguration(is_client=False, certificate=certificate, private_key=key, **limits)
        self._listeners: list[_Listener] = []

    @property
    def address(self) -> str:
        """The address "host:port", after `start`."""
        return join_address(*self._listeners[0].socket.address[:2])

    async def _listen(self, host: str, port: int) -> None:
        for bound in await bind_all(host, port, socket.SOCK_DGRAM):
            self._listeners.append(_Listener(bound, self._accepting, self._acceptor, self.counters))

    def _connect(self, peer: AgentId, target: str, handler: Handler) -> DialledConnection:
        dialled = _Dialled(peer, handler, self.counters)
        asyncio.get_running_loop().call_soon(dialled.begin, target, self._dialling)
        return dialled

    async def _has_other_transport(self, target: str) -> bool:
        return await accepts_tcp(target)

    async def _unlisten(self) -> None:
        for listener in self._listeners:
            listener.socket.close()


def _limits(config: TransportConfig) -> dict[str, Any]:
    return {
        "alpn_protocols": [ALPN],
        "idle_timeout": IDLE_S,
        "initial_rtt": INITIAL_RTT_S,
        "max_data": 2 * STREAM_BYTES_MAX,
        "max_stream_data": STREAM_BYTES_MAX,
        "max_datagram_size": config.datagram_bytes_max,
        "supported_versions": [QuicProtocolVersion.VERSION_1],
    }


class _Listener:
    """A socket that accepts connections.  It finds the connection of a datagram by its QUIC connection id."""

    def __init__(
        self, bound: socket.socket, configuration: QuicConfiguration, acceptor: Acceptor, counters: Counter[str]
    ) -> None:
        self._configuration = configuration
        self._acceptor = acceptor
        self._counters = counters
        self._ends: dict[bytes, QuicEnd] = {}
        self.socket = DatagramSocket(bound, counters, self._readable)

    def _readable(self, datagrams: list[Datagram]) -> None:
        touched: dict[QuicEnd, None] = {}
        now = time.monotonic()
        for data, address, ancillary in datagrams:
            end = self._end_for(data, address, ancillary)
            if end is not None:
                end.take_in(data, address, now)
                touched[end] = None
        for end in touched:
            end.pump()

    def _end_for(self, data: bytes, sender: Address, ancillary: Ancillary) -> QuicEnd | None:
        """The connection that a datagram belongs to.

        It is created if the datagram starts one.  None for other datagrams.
        """
        try:
            header = pull_quic_header(Buffer(data=data), host_cid_length=self._configuration.connection_id_length)
        except ValueError:
            self._counters["garbage"] += 1
            return None
        end = self._ends.get(header.destination_cid)
        if end is not None:
            return end
        versions = self._configuration.supported_versions
        send = self.socket.answering(ancillary)
        # A short header has no version, and the version 0 is itself a list of versions.
        may_be_first = len(data) >= SMALLEST_MAX_DATAGRAM_SIZE and bool(header.version)
        if may_be_first and header.version in versions and header.packet_type == QuicPacketType.INITIAL:
            return self._begin(header.destination_cid, send) if self._acceptor.has_room() else None
        self._counters["unknown-connection"] += 1
        if may_be_first and header.version not in versions:  # RFC 9000, 6.1; `other_transport` asks like this
            answer = encode_quic_version_negotiation(
                source_cid=header.destination_cid, destination_cid=header.source_cid, supported_versions=versions
            )
            send(answer, sender)
        return None

    def _begin(self, chosen_id: bytes, send: Send) -> QuicEnd:
        """Create a connection.  The dialler uses `chosen_id` until it learns the id that this node chooses."""
        quic = QuicConnection(configuration=self._configuration, original_destination_connection_id=chosen_id)
        own: set[bytes] = {chosen_id, quic.host_cid}

        def on_event(event: QuicEvent) -> None:
            if isinstance(event, ConnectionIdIssued):
                own.add(event.connection_id)
                self._ends[event.connection_id] = end
            elif isinstance(event, ConnectionIdRetired):
                own.discard(event.connection_id)
                self._ends.pop(event.connection_id, None)
            elif isinstance(event, ProtocolNegotiated):
                # The keys are ready before the dialler's last message.  So the greeting is sent with the handshake,
                # which saves a round trip.
                end.handler.opened()

        def on_close() -> None:
            for one in own:
                self._ends.pop(one, None)

        end = QuicEnd(
            quic,
            streams=(DIALLER_STREAM, ACCEPTOR_STREAM),
            send=send,
            on_event=on_event,
            on_close=on_close,
            handler=_Nobody(),
            counters=self._counters,
        )
        end.handler = self._acceptor.accept(end)
        for one in own:
            self._ends[one] = end
        return end


class _Nobody:
    """A handler that does nothing.  A new connection has it until the acceptor gives it a real one."""

    def opened(self) -> None: ...

    def received(self, data: bytes) -> None: ...

    def closed(self, reason: str) -> None: ...


class _Dialled:
    """A dialled connection.  It has its own socket, so a relay sees each connection as a new client."""

    def __init__(self, peer: AgentId, handler: Handler, counters: Counter[str]) -> None:
        self.agent = peer
        self.remote_host = ""
        self._handler = handler
        self._counters = counters
        self._socket: DatagramSocket | None = None
        self._to: Address = ("", 0)
        self._end: QuicEnd | None = None
        self._is_closed = False

    def begin(self, target: str, configuration: QuicConfiguration) -> None:
        """Send the first datagram to "ip:port"."""
        if self._is_closed:
            return
        try:
            to = socket_address(*split_address(target))
            self._socket = DatagramSocket(connected_socket(to), self._counters, self._readable, self._bounced)
        except OSError as error:
            self.close()
            self._handler.closed(reason_of(error))
            return
        end = QuicEnd(
            QuicConnection(configuration=configuration),
            streams=(ACCEPTOR_STREAM, DIALLER_STREAM),
            send=self._socket.send_to_peer,
            on_event=self._on_event,
            on_close=self._socket.close,
            handler=self._handler,
            counters=self._counters,
        )
        self._end = end
        self._to = to
        self.remote_host = to[0]
        end.quic.connect(to, time.monotonic())
        end.pump()

    def _bounced(self, error: OSError) -> None:
        """Nobody has signed an ICMP message, so it ends only a connection on which nothing was received yet."""
        if self._end is not None and not self._end.has_heard:
            self._end.fail(reason_of(error))

    def _readable(self, datagrams: list[Datagram]) -> None:
        end = self._end
        if end is not None:
            now = time.monotonic()
            for data, _, _ in datagrams:  # the socket is connected, so all datagrams are from that address
                end.take_in(data, self._to, now)
            end.pump()

    def _on_event(self, event: QuicEvent) -> None:
        if isinstance(event, HandshakeCompleted):
            assert self._end is not None
            # aioquic has verified that the other end holds this certificate's key, whatever `verify_mode` says.  It has
            # no public way to read the certificate.
            certificate = self._end.quic.tls._peer_certificate
            if is_certificate_of(self.agent, certificate):
                self.agent = agent_of(certificate)
                self._handler.opened()
            else:
                self._end.fail("wrong-certificate")

    def write(self, data: bytes) -> None:
        if self._end is not None:
            self._end.write(data)

    def close(self) -> None:
        """Close the connection or its attempt."""
        self._is_closed = True
        if self._end is not None:
            self._end.close()
