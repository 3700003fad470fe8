"""The interface between the protocol of the frames and the connections that carry it, over QUIC or TCP."""

from __future__ import annotations

import socket
from typing import Protocol

from knhk_mesh.identity import AgentId

Address = tuple[str, int] | tuple[str, int, int, int]
"""An address in the form of the socket module, for IPv4 or IPv6."""


class Connection(Protocol):
    """One end of a connection over QUIC or TCP.  Its `Handler` gets the received data."""

    remote_host: str
    """The IP address of the other end."""

    def write(self, data: bytes) -> None:
        """Send `data`.  Data that cannot be sent at once is buffered.  Does nothing after `close`."""

    def close(self) -> None:
        """Close the connection at once, without a call of the handler.  Further calls do nothing."""


class DialledConnection(Connection, Protocol):
    """The end that has dialled.  Once its handler is `opened`, `agent` is the key that the other end has proven."""

    agent: AgentId


class NamedConnection(DialledConnection, Protocol):
    """A connection to a name, which may have several IP addresses.  `race.Race` explains the fields."""

    tried: dict[str, str]
    sockets: int


class Handler(Protocol):
    """Processes what happens on one connection.

    It is not called again after `closed`, or after it has closed the connection itself.
    """

    def opened(self) -> None:
        """Data can be sent from now on.  A dialler's connection has then verified the peer's key."""

    def received(self, data: bytes) -> None:
        """Process bytes from the other end.  The handler may write its answer at once."""

    def closed(self, reason: str) -> None:
        """The connection has ended or was never established.  The package's docstring lists the reasons."""


def split_address(address: str) -> tuple[str, int]:
    """("host", port) of "host:port" or "[v6]:port".  Raises ValueError."""
    host, _, port = address.rpartition(":")
    if not host or not port.isdecimal() or int(port) > 65535:
        raise ValueError(f"{address} is not host:port")
    host = host.removeprefix("[").removesuffix("]")
    try:
        host.encode("idna")  # as the name lookup does, which would raise another error
    except UnicodeError:
        raise ValueError(f"{address} is not host:port: no host has such a name") from None
    return host, int(port)


def reason_of(error: OSError) -> str:
    """The reason for `Handler.closed` if a connection cannot be established because of `error`."""
    return "unreachable" if isinstance(error, ConnectionError) else "no-route"


def family_of(address: Address) -> socket.AddressFamily:
    return socket.AF_INET if len(address) == 2 else socket.AF_INET6


def join_address(host: str, port: int) -> str:
    """The address "host:port", or "[host]:port" if the host is an IPv6 address."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
