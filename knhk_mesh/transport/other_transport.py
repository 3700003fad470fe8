"""Tells whether an address answers over the transport that this node does not use.

A node with QUIC and a node with TCP look absent to each other.  These checks send nothing that names this node, and
need neither aioquic nor TLS.  They serve only the log of a node that cannot join.
"""

from __future__ import annotations

import asyncio
import socket

from knhk_mesh.transport.carrier import family_of, split_address
from knhk_mesh.transport.names import socket_address

WAIT_S = 1.0
_CONNECTION_ID = b"\x08knhk-ask"  # with its length
RESERVED_VERSION_PACKET = (b"\xc0\x0a\x0a\x0a\x0a" + 2 * _CONNECTION_ID).ljust(1200, b"\0")
"""A QUIC server answers a packet of a reserved version with the list of its versions (RFC 9000, 6 and 15)."""
VERSION_NEGOTIATION = bytes(4) + _CONNECTION_ID


async def accepts_tcp(target: str) -> bool:
    """Whether a program accepts a TCP connection at "ip:port"."""
    return await _answers(target, socket.SOCK_STREAM)


async def answers_quic(target: str) -> bool:
    """Whether a QUIC server answers at "ip:port"."""
    return await _answers(target, socket.SOCK_DGRAM)


async def _answers(target: str, kind: socket.SocketKind) -> bool:
    loop = asyncio.get_running_loop()
    try:
        address = socket_address(*split_address(target))
        with socket.socket(family_of(address), kind) as made:
            made.setblocking(False)
            async with asyncio.timeout(WAIT_S):
                await loop.sock_connect(made, address)
                if kind == socket.SOCK_STREAM:
                    return True
                made.send(RESERVED_VERSION_PACKET)
                answer = await loop.sock_recv(made, len(RESERVED_VERSION_PACKET))
                return answer.startswith(VERSION_NEGOTIATION, 1)
    except OSError:  # also a timeout
        return False
