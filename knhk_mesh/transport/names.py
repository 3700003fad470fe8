"""Turns "host:port" into all the IP addresses of that host.

Nothing is cached, so a name may appear late, or change.  A lookup is not tied to the attempt that has asked for it: all
attempts that wait for a name get the first answer.  So a name server that is slower than an attempt still works, and
holds only a few threads.
"""

from __future__ import annotations

import asyncio
import ipaddress
import socket
import time
from dataclasses import dataclass, field

from knhk_mesh.transport.carrier import Address, join_address, split_address

ADDRESSES_MAX = 64
LOOKUPS_MAX, LOOKUP_AGAIN_S = 3, 3.0
"""If a lookup takes this long, another one starts beside it, because the name server may be back."""


@dataclass
class _Question:
    answer: asyncio.Future[list[str]] | None = None
    lookups: set[asyncio.Task[None]] = field(default_factory=set)
    asked_at: float = 0.0


class Names:
    """The lookups of one transport."""

    def __init__(self) -> None:
        self._questions: dict[str, _Question] = {}

    def look_up(self, address: str) -> asyncio.Future[list[str]]:
        """The "ip:port" of `address`, or none if its name is not found.  Others share the future: do not cancel it."""
        loop = asyncio.get_running_loop()
        if _is_ip(split_address(address)[0]):
            known: asyncio.Future[list[str]] = loop.create_future()
            known.set_result([address])
            return known
        question = self._questions.setdefault(address, _Question())
        if question.answer is None:
            question.answer = loop.create_future()
        now = time.monotonic()
        may_ask_again = now - question.asked_at >= LOOKUP_AGAIN_S and len(question.lookups) < LOOKUPS_MAX
        if not question.lookups or may_ask_again:
            question.asked_at = now
            question.lookups.add(loop.create_task(self._ask(address, question)))
        return question.answer

    async def _ask(self, address: str, question: _Question) -> None:
        try:
            found = await resolve(*split_address(address))
        except OSError:
            found = []
        question.lookups.discard(asyncio.current_task())
        if not question.lookups:
            del self._questions[address]
        if question.answer is not None:
            question.answer.set_result([_text_of(one) for one in found])
            question.answer, question.asked_at = None, float("-inf")

    async def end(self) -> None:
        """Cancel all lookups.  Their futures get no result."""
        lookups = [lookup for question in self._questions.values() for lookup in question.lookups]
        self._questions.clear()
        for lookup in lookups:
            lookup.cancel()
        await asyncio.gather(*lookups, return_exceptions=True)


async def resolve(host: str, port: int) -> list[Address]:
    """The addresses of a host, in the system's order.  An IP address is not looked up.  Raises OSError."""
    if _is_ip(host):
        return [socket_address(host, port)]
    found = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_DGRAM)
    addresses: list[Address] = [entry[4] for entry in found]  # type: ignore[misc]
    return list(dict.fromkeys(addresses))[:ADDRESSES_MAX]


def socket_address(ip: str, port: int) -> Address:
    """An IP address in the form of the socket module.  Raises OSError if it names an unknown interface."""
    if ":" not in ip:
        return ip, port
    ip, _, interface = ip.partition("%")
    if not interface:
        return ip, port, 0, 0
    return ip, port, 0, int(interface) if interface.isdecimal() else socket.if_nametoindex(interface)


def _text_of(address: Address) -> str:
    ip, port = address[:2]
    if len(address) == 4 and address[3] and "%" not in ip:
        ip = f"{ip}%{address[3]}"
    return join_address(ip, port)


def _is_ip(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True
