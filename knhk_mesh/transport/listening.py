"""Binds the sockets on which a node listens, by the same rules for QUIC and TCP.

A node listens on each address of a name, because a peer may dial any of them.  "[::]" means all addresses of IPv6 and
of IPv4.  It gets a socket for each family, because systems differ in whether one socket can serve both.
"""

from __future__ import annotations

import errno
import ipaddress
import socket
from contextlib import ExitStack

from knhk_mesh.transport.carrier import Address, family_of
from knhk_mesh.transport.names import resolve

NOT_OF_THIS_MACHINE = (errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT)
"""Such an address is skipped if another one can be bound.  A container without IPv6 may still have ::1 as localhost."""


async def bind_all(host: str, port: int, kind: socket.SocketKind) -> list[socket.socket]:
    """A non-blocking socket for each address of `host`, all on one port.  If it raises OSError, none is left open."""
    addresses = await resolve(host, port)
    if any(_is_all_of_ipv6(address) for address in addresses):
        addresses = [("::", port, 0, 0), ("0.0.0.0", port)]
    bound: list[socket.socket] = []
    skipped: list[OSError] = []
    with ExitStack() as unless_done:
        for address in addresses:
            try:
                bound.append(unless_done.enter_context(_bind((address[0], port, *address[2:]), kind)))
            except OSError as error:
                if error.errno not in NOT_OF_THIS_MACHINE:
                    raise
                skipped.append(error)
            else:
                port = bound[0].getsockname()[1]  # the system has chosen it, if it was 0
        if not bound:
            raise skipped[0]
        unless_done.pop_all()
    return bound


def is_wildcard(ip: str) -> bool:
    """Whether `ip` stands for all addresses of this machine."""
    return ipaddress.ip_address(ip).is_unspecified


def _is_all_of_ipv6(address: Address) -> bool:
    return family_of(address) == socket.AF_INET6 and is_wildcard(address[0])


def _bind(address: Address, kind: socket.SocketKind) -> socket.socket:
    made = socket.socket(family_of(address), kind)
    try:
        made.setblocking(False)
        if kind == socket.SOCK_STREAM:  # a restart must not wait for the connections of the former process
            made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if _is_all_of_ipv6(address):
            made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        made.bind(address)
    except OSError:
        made.close()
        raise
    return made
