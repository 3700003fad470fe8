"""The asyncio program of `bench asyncio`, and its adapter.  One message is on its way at a time."""

from __future__ import annotations

import asyncio
import resource
from typing import Any, cast

PORT = 7000


def processor_s() -> float:
    """Neither simulator patches this clock."""
    return sum(resource.getrusage(resource.RUSAGE_SELF)[:2])


class Player(asyncio.DatagramProtocol):
    """`udp` and `tcp` return the processor seconds of an even number of messages."""

    def __init__(self, peer: str) -> None:
        self._peer = peer
        self._done = asyncio.Event()

    async def listen(self, ip: str) -> Player:
        await asyncio.get_running_loop().create_datagram_endpoint(lambda: self, local_addr=(ip, PORT))
        self._server = await asyncio.start_server(self._echo, ip, PORT)
        return self

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.DatagramTransport, transport)

    def datagram_received(self, data: bytes, sender: Any) -> None:
        if left := int(data) - 1:
            self._transport.sendto(b"%d" % left, sender)
        else:
            self._done.set()

    async def _echo(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while line := await reader.readline():
            writer.write(line)
        writer.close()

    async def udp(self, messages: int) -> float:
        begun = processor_s()
        self._transport.sendto(b"%d" % messages, (self._peer, PORT))
        await self._done.wait()
        return processor_s() - begun

    async def tcp(self, messages: int) -> float:
        begun = processor_s()
        reader, writer = await asyncio.open_connection(self._peer, PORT)
        for number in range(messages // 2):
            writer.write(b"%d\n" % number)
            assert int(await reader.readline()) == number
        writer.write_eof()
        await reader.read()
        writer.close()
        return processor_s() - begun


async def start(node: Any) -> Player:
    return await Player(node.peers[0].ip).listen(node.ip)
