"""Puts the simulated sockets and the names of the nodes into the module `socket`."""

from __future__ import annotations

import os
import socket
from typing import Any

from harness.backends.dns.service import NameService
from harness.backends.dns.settings import NO_SUCH_NAME
from harness.backends.simulator.aio.net.sockets import Socket
from harness.backends.simulator.aio.patching import patch
from harness.backends.simulator.aio.running import Life
from harness.backends.simulator.tcpip.addresses import ANY, ANY6, LOOPBACK, LOOPBACK6, MAPPED, is_loopback, numeric
from harness.backends.simulator.tcpip.stack import Stack

_KINDS = ((socket.SOCK_STREAM, socket.IPPROTO_TCP), (socket.SOCK_DGRAM, socket.IPPROTO_UDP))


def install() -> None:
    socket.socket, socket.has_ipv6 = Socket, True  # type: ignore[assignment, misc]
    patch(socket, "gethostname", lambda node: node.place.name)
    patch(socket, "gethostbyname", lambda node, name: node.stack.resolve(name))
    patch(socket, "gethostbyname_ex", _by_address)
    patch(socket, "gethostbyaddr", _by_address)
    patch(socket, "getnameinfo", lambda node, address, flags: (address[0], str(address[1])))
    patch(socket, "getaddrinfo", _addresses)


def meet_faults(service: NameService, node: Life, name: str) -> None:
    """Delay or fail a look-up, with the errors of glibc."""
    fate = service.look_up(node.stack.node.place.number, name.lower(), node.now)
    if fate.delay_ns:
        node.block(fate.delay_ns)
    if fate.code == NO_SUCH_NAME:
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
    if fate.code:
        raise socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")


def _by_address(node: Life, name: str) -> tuple[str, list[str], list[str]]:
    ip = node.stack.resolve(name, socket.AF_UNSPEC)
    for host in node.stack.node.place.nodes:
        if host.ip == ip:
            return host.name, [], [ip]
    if is_loopback(ip):
        name = "localhost"
    return name, [], [ip]


def _addresses(
    node: Life, host: Any, port: Any, family: int = 0, type: int = 0, proto: int = 0, flags: int = 0
) -> list[tuple[Any, ...]]:
    if family not in (socket.AF_UNSPEC, socket.AF_INET, socket.AF_INET6):
        raise socket.gaierror(socket.EAI_FAMILY, "ai_family not supported")
    number = _port(port)
    kinds = [(kind, protocol) for kind, protocol in _KINDS if type in (0, kind) and proto in (0, protocol)]
    found: list[tuple[Any, ...]] = []
    for ip in _ips(node.stack, os.fsdecode(host or ""), family, flags):
        for kind, protocol in kinds:
            if ":" in ip:
                found.append((socket.AF_INET6, kind, protocol, "", (ip, number, 0, 0)))
            else:
                found.append((socket.AF_INET, kind, protocol, "", (ip, number)))
    return found


def _ips(stack: Stack, host: str, family: int, flags: int) -> list[str]:
    if not host:
        ipv4, ipv6 = (ANY, ANY6) if flags & socket.AI_PASSIVE else (LOOPBACK, LOOPBACK6)
        if family == socket.AF_INET6:
            return [ipv6]
        if family == socket.AF_INET:
            return [ipv4]
        return [ipv4, ipv6]
    if flags & socket.AI_NUMERICHOST and numeric(host) is None:
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
    if family == socket.AF_INET6 and flags & socket.AI_V4MAPPED and ":" not in host and host != "localhost":
        return [MAPPED + stack.resolve(host)]
    return [stack.resolve(host, family)]


def _port(service: Any) -> int:
    try:
        return int(service or 0)
    except ValueError:
        try:
            return socket.getservbyname(os.fsdecode(service))
        except OSError:
            raise socket.gaierror(socket.EAI_SERVICE, "Servname not supported for ai_socktype") from None
