"""Messages over TCP. All links of a leader or a follower deliver into one inbox, which one task works through."""

import asyncio
from contextlib import suppress
from typing import cast

from .codec import LENGTH, decode, encode


class Closed:
    """The last message of each link."""


class Inbox:
    def __init__(self) -> None:
        self._items: list[tuple[Link | None, object]] = []
        self._filled = asyncio.Event()

    def put(self, link: "Link | None", message: object) -> None:
        """Add a message. It has no link if it comes from a client of this node."""
        self._items.append((link, message))
        self._filled.set()

    async def take_all(self, timeout_s: float) -> "list[tuple[Link | None, object]]":
        """Return all that has come, so that one sync of the disk can serve it all; or nothing after the timeout."""
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                await self._filled.wait()
        self._filled.clear()
        items, self._items = self._items, []
        return items


class Link(asyncio.Protocol):
    """One connection. Each message is preceded by its length. A link without an inbox hangs up at once."""

    def __init__(self, inbox: Inbox | None) -> None:
        self._inbox = inbox
        self._received = bytearray()

    def send(self, message: object) -> None:
        if not self._transport.is_closing():
            data = encode(message)
            self._transport.write(LENGTH.pack(len(data)) + data)

    def close(self) -> None:
        self._transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        if self._inbox is None:
            self.close()

    def data_received(self, data: bytes) -> None:
        self._received += data
        while len(self._received) >= LENGTH.size:
            end = LENGTH.size + LENGTH.unpack_from(self._received)[0]
            if len(self._received) < end:
                return
            self._deliver(decode(bytes(self._received[LENGTH.size : end])))
            del self._received[:end]

    def connection_lost(self, exc: Exception | None) -> None:
        self._deliver(Closed())

    def _deliver(self, message: object) -> None:
        if self._inbox is not None:
            self._inbox.put(self, message)
