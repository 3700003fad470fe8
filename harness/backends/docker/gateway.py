"""The far end of the tunnel: a program in a container, which dials the control APIs for the harness.

The harness gives this file to the container's Python as text, so it imports only the standard library.  Its standard
input and output carry frames.  Each frame has a kind, the number of a connection, and data.

    OPEN    from the harness.  The data is "host:port", which the gateway dials
    DATA    in both directions: bytes of the connection
    CLOSE   in both directions: the sender's side of the connection has ended
    CLOCK   from the harness, without data.  The answer has the monotonic clock and the wall clock of the engine's
            machine, and the idle time and the whole time of its processors

All connections carry HTTP.  If the gateway gets no connection, it answers with the status 503, as a proxy would.  So
the harness still knows that a request to a dead node was certainly not carried out.
"""

from __future__ import annotations

import asyncio
import json
import struct
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

OPEN, DATA, CLOSE, CLOCK = range(4)
HEADER = struct.Struct("!BII")
CLOCKS = struct.Struct("!qqqq")
CHUNK_BYTES = 1 << 16
CONNECT_TIMEOUT_S = 0.5
"""The address of a killed container answers nothing at all."""


class Frame(NamedTuple):
    kind: int
    connection: int = 0
    data: bytes = b""

    def encode(self) -> bytes:
        return HEADER.pack(self.kind, self.connection, len(self.data)) + self.data


async def read_frame(stream: asyncio.StreamReader) -> Frame | None:
    """Return None at the end of the stream."""
    try:
        kind, connection, length = HEADER.unpack(await stream.readexactly(HEADER.size))
        return Frame(kind, connection, await stream.readexactly(length))
    except asyncio.IncompleteReadError:
        return None


def unavailable(error: str) -> bytes:
    body = json.dumps({"error": error})
    headers = f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\nConnection: close"
    return f"HTTP/1.1 503 Service Unavailable\r\n{headers}\r\n\r\n{body}".encode()


class Connection:
    """A write never waits, so a paused node holds up no other connection."""

    def __init__(self, number: int, address: str, harness: asyncio.StreamWriter) -> None:
        self._number, self._harness = number, harness
        self._target: asyncio.StreamWriter | None = None
        self._before_connected = bytearray()
        self._task = asyncio.create_task(self._carry(address))

    def write(self, data: bytes) -> None:
        if self._target is None:
            self._before_connected += data
        elif not self._target.is_closing():
            self._target.write(data)

    def close(self) -> None:
        self._task.cancel()

    async def _carry(self, address: str) -> None:
        host, _, port = address.rpartition(":")
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                answers, self._target = await asyncio.open_connection(host, int(port))
        except OSError as error:
            # The client closes this connection.  If we did, its unsent request could fail before it reads the answer.
            problem = "no connection" if isinstance(error, TimeoutError) else "connection refused"
            await self._send(DATA, unavailable(problem))
            return
        try:
            self._target.write(self._before_connected)
            with suppress(OSError):
                while data := await answers.read(CHUNK_BYTES):
                    await self._send(DATA, data)
            await self._send(CLOSE)
        finally:
            self._target.transport.abort()

    async def _send(self, kind: int, data: bytes = b"") -> None:
        self._harness.write(Frame(kind, self._number, data).encode())
        await self._harness.drain()


async def _standard_streams() -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    loop, reader = asyncio.get_running_loop(), asyncio.StreamReader()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
    transport, protocol = await loop.connect_write_pipe(asyncio.streams.FlowControlMixin, sys.stdout)
    return reader, asyncio.StreamWriter(transport, protocol, None, loop)


def _processor_ticks() -> tuple[int, int]:
    try:
        columns = [int(word) for word in Path("/proc/stat").read_text().split()[1:9]]
    except OSError:
        return 0, 0
    idle, waits_for_io = columns[3:5]
    return idle + waits_for_io, sum(columns)


async def serve() -> None:
    frames, harness = await _standard_streams()
    connections: dict[int, Connection] = {}
    while frame := await read_frame(frames):
        if frame.kind == OPEN:
            connections[frame.connection] = Connection(frame.connection, frame.data.decode(), harness)
        elif frame.kind == DATA:
            connections[frame.connection].write(frame.data)
        elif frame.kind == CLOSE:
            connections.pop(frame.connection).close()
        elif frame.kind == CLOCK:
            reading = CLOCKS.pack(time.monotonic_ns(), time.time_ns(), *_processor_ticks())
            harness.write(Frame(CLOCK, data=reading).encode())


if __name__ == "__main__":
    asyncio.run(serve())
