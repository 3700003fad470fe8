"""Sends frames over TLS 1.3 on TCP.

TLS runs in memory with `ssl`'s objects, over plain asyncio protocols.  So the limit for unauthenticated connections
applies from the first byte, received data is decrypted in one piece, and the overhead of asyncio's own TLS is avoided.
The channel's window limits how many bytes wait here.
"""

from __future__ import annotations

import asyncio
import secrets
import socket
import ssl
import tempfile
from contextlib import suppress
from typing import Any, cast

from cryptography import x509
from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, Encoding, PrivateFormat

from knhk_mesh.identity import UNKNOWN_AGENT, AgentId
from knhk_mesh.transport.acceptor import Acceptor
from knhk_mesh.transport.base import BaseTransport
from knhk_mesh.transport.carrier import DialledConnection, Handler, join_address, reason_of, split_address
from knhk_mesh.transport.certificate import agent_of, is_certificate_of, make_certificate
from knhk_mesh.transport.listening import bind_all
from knhk_mesh.transport.other_transport import answers_quic

ALPN = "knhk"
BACKLOG = 64
ACCEPT_TURNS = 4
"""Turns of the event loop until asyncio has reported a connection that it has accepted."""
READ_BYTES = 256 * 1024
WRITE_BUFFER_BYTES = (1 << 31) - 1
"""No limit, in effect.  It is the most that uvloop takes."""
RECORD_BYTES = 16 * 1024
"""The most data that TLS encrypts in one piece, and that one read returns."""


class TcpTransport(BaseTransport):
    """The transport over TCP.  `BaseTransport` explains the arguments."""

    def __init__(self, *, seed: bytes, **options: Any) -> None:
        super().__init__(seed=seed, **options)
        self._accepting = server_context(seed)
        self._dialling = client_context()
        self._servers: list[asyncio.Server] = []
        self._address = ""
        self._shared = _Shared()
        self._tasks: set[asyncio.Task[None]] = set()

    @property
    def address(self) -> str:
        """The address "host:port", after `start`."""
        assert self._address
        return self._address

    async def _listen(self, host: str, port: int) -> None:
        loop = asyncio.get_running_loop()
        listeners = await bind_all(host, port, socket.SOCK_STREAM)
        self._address = join_address(*listeners[0].getsockname()[:2])
        try:
            for listener in listeners:
                self._servers.append(await loop.create_server(self._accept, sock=listener, backlog=BACKLOG))
        except BaseException:
            for listener in listeners[len(self._servers) :]:
                listener.close()
            await self._unlisten()
            raise

    async def _has_other_transport(self, target: str) -> bool:
        return await answers_quic(target)

    def _accept(self) -> asyncio.BaseProtocol:
        end = _End(self._accepting, self._shared, server_side=True)
        end.acceptor = self._acceptor
        return end

    def _connect(self, peer: AgentId, target: str, handler: Handler) -> DialledConnection:
        end = _End(self._dialling, self._shared, server_side=False)
        end.handler, end.pinned = handler, peer
        task = asyncio.get_running_loop().create_task(_open(end, target))
        end.task = task
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return end

    async def _unlisten(self) -> None:
        if self._servers:
            servers, self._servers = self._servers, []
            await _close_servers(servers)
        self._acceptor.end()  # connections that arrived in those turns
        for end in list(self._shared.ends):
            end.close()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        while self._shared.ends:  # asyncio closes an aborted connection in the next turn
            await asyncio.sleep(0)


async def _close_servers(servers: list[asyncio.Server]) -> None:
    """Accept no more, and close the servers once asyncio has reported the connections that it has accepted.

    If a server were closed first, asyncio would neither report nor close such a connection.
    """
    try:
        for server in servers:
            for listener in server.sockets:
                with suppress(NotImplementedError):  # the default loop of Windows has no readers
                    asyncio.get_running_loop().remove_reader(listener.fileno())
        for _ in range(ACCEPT_TURNS):
            await asyncio.sleep(0)
    finally:
        for server in servers:
            server.close()


async def _open(end: _End, target: str) -> None:
    try:
        await asyncio.get_running_loop().create_connection(lambda: end, *split_address(target))
    except OSError as error:
        end.fail(reason_of(error))


class _Shared:
    """The open connections of one transport, and their common receive buffer.

    One buffer is enough, because received data is decrypted before the next read.
    """

    def __init__(self) -> None:
        self.ends: set[_End] = set()
        self.buffer = memoryview(bytearray(READ_BYTES))


class _End(asyncio.BufferedProtocol):
    """One end of a connection, as a `Connection` with TLS.

    A dialled end has a peer in `pinned`.  The other end's certificate must be that peer's.
    """

    def __init__(self, context: ssl.SSLContext, shared: _Shared, *, server_side: bool) -> None:
        self.handler: Handler | None = None
        self.acceptor: Acceptor | None = None
        self.pinned: AgentId | None = None
        self.agent = UNKNOWN_AGENT
        self.remote_host = ""
        self.task: asyncio.Task[None] | None = None
        self._shared = shared
        self._transport: asyncio.Transport | None = None
        self._arrived, self._leaving = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._arrived, self._leaving, server_side=server_side)
        self._is_made = False
        self._is_closed = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """The TCP connection is established.  Start TLS.

        An accepted connection is closed instead if too many others have not authenticated yet.
        """
        transport = cast(asyncio.Transport, transport)  # those of uvloop are no subclasses
        remote = transport.get_extra_info("peername")
        if remote:  # a connection that was reset at once has none
            self.remote_host = remote[0]
        if self.acceptor is not None:
            if not self.acceptor.has_room():
                self._is_closed = True
            else:
                self.handler = self.acceptor.accept(self)
        self._shared.ends.add(self)
        self._transport = transport
        if self._is_closed:
            transport.abort()
            return
        transport.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        transport.set_write_buffer_limits(high=WRITE_BUFFER_BYTES)
        self._advance()

    def get_buffer(self, sizehint: int) -> memoryview:
        """The buffer into which asyncio writes received bytes.  It always has READ_BYTES, whatever `sizehint` is."""
        return self._shared.buffer

    def buffer_updated(self, nbytes: int) -> None:
        """Process `nbytes` received bytes in the buffer."""
        if not self._is_closed:
            self._arrived.write(self._shared.buffer[:nbytes])
            self._advance()

    def connection_lost(self, exc: Exception | None) -> None:
        """The connection has ended, and asyncio has closed the socket."""
        self._shared.ends.discard(self)
        self.fail("closed" if self._is_made or self.pinned is None else "unreachable")

    def _advance(self) -> None:
        """Let TLS process the received bytes.  Pass the decrypted data to the handler."""
        try:
            if not self._is_made:
                self._tls.do_handshake()
                self._made()
            data = self._read()
        except ssl.SSLWantReadError:
            self._flush()
            return
        except (ssl.SSLError, ValueError):
            self._flush()  # sends the TLS alert with the reason
            self.fail("closed" if self._is_made else "handshake-failed")
            return
        self._flush()
        if data and not self._is_closed and self.handler is not None:
            self.handler.received(data)
            self._flush()

    def _made(self) -> None:
        self._is_made = True
        if self.pinned is not None:
            certificate = self._certificate()
            if not is_certificate_of(self.pinned, certificate):
                self.fail("wrong-certificate")
                return
            self.agent = agent_of(certificate)
        if self.handler is not None:
            self.handler.opened()

    def _certificate(self) -> x509.Certificate | None:
        der = self._tls.getpeercert(binary_form=True)
        with suppress(ValueError):
            return x509.load_der_x509_certificate(der) if der is not None else None
        return None

    def _read(self) -> bytes:
        """All data that can be decrypted now.  Raises SSLError if there is none."""
        chunks: list[bytes] = []
        try:
            while True:
                chunk = self._tls.read(RECORD_BYTES)
                if not chunk:
                    break
                chunks.append(chunk)
        except ssl.SSLError:
            if not chunks:
                raise
        return b"".join(chunks)

    def _flush(self) -> None:
        if self._leaving.pending and self._transport is not None:
            self._transport.write(self._leaving.read())

    def write(self, data: bytes) -> None:
        if self._is_made and not self._is_closed:
            self._tls.write(data)
            self._flush()

    def fail(self, reason: str) -> None:
        """Close the connection, and call the handler's `closed`."""
        if not self._is_closed:
            self.close()
            if self.handler is not None:
                self.handler.closed(reason)

    def close(self) -> None:
        """Close the connection.

        `abort` is used because `close` would wait for data that a dead link never delivers.
        """
        self._is_closed = True
        if self._transport is not None:
            self._transport.abort()
        elif self.task is not None:
            self.task.cancel()


def server_context(seed: bytes) -> ssl.SSLContext:
    """The TLS context of an acceptor, with the certificate of this key."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.set_alpn_protocols([ALPN])
    context.num_tickets = 0
    certificate, key = make_certificate(seed)
    # ssl reads keys only from files.  The file is encrypted with a random password, so it is useless if a kill leaves
    # it behind.
    password = secrets.token_bytes(32).hex().encode()
    pem = certificate.public_bytes(Encoding.PEM)
    pem += key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, BestAvailableEncryption(password))
    with tempfile.NamedTemporaryFile() as file:
        file.write(pem)
        file.flush()
        context.load_cert_chain(file.name, password=password)
    return context


def client_context() -> ssl.SSLContext:
    """The TLS context of a dialler.

    It verifies no certificate: `_End` compares it with the agent id after the handshake.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.set_alpn_protocols([ALPN])
    return context
