"""The program of `bench runs`, and its adapter: a set whose nodes send each new element to their peers over TCP."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterable
from contextlib import suppress
from typing import Any

PORT = 7000
RETRY_S = 0.05


class SmallSet:
    def __init__(self) -> None:
        self._elements: dict[Any, None] = {}
        self._writers: list[asyncio.StreamWriter] = []

    async def start(self, ip: str, peers: Iterable[str]) -> SmallSet:
        self._server = await asyncio.start_server(self._receive, ip, PORT)
        for peer in peers:
            while True:
                try:
                    self._writers.append((await asyncio.open_connection(peer, PORT))[1])
                    break
                except OSError:
                    await asyncio.sleep(RETRY_S)
        return self

    async def _receive(self, reader: asyncio.StreamReader, _: asyncio.StreamWriter) -> None:
        with suppress(asyncio.CancelledError):  # the peers cancel this at the end, which Python 3.11 takes for an error
            while line := await reader.readline():
                self._elements[json.loads(line)] = None

    async def add(self, _: str, element: Any) -> None:
        self._elements[element] = None
        for writer in self._writers:
            writer.write(json.dumps(element).encode() + b"\n")
            await writer.drain()

    async def read(self, _: str) -> list[Any]:
        return list(self._elements)


async def start(node: Any) -> SmallSet:
    return await SmallSet().start(node.ip, [peer.ip for peer in node.peers])
