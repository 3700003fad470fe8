"""Publishes the control ports of a run's containers on this machine's loopback, through the engine's API.

    client --> 127.0.0.1:port --> the engine's `attach` --> gateway container --> node or relay

No route leads to the containers of an engine that is rootless or in a virtual machine.  Ports that the engine publishes
would not do either.  A harness in a dev container has another loopback.  And the engine's forwarder accepts connections
for a dead node, so that no request would certainly have failed.  But the engine's API is always in reach.

A virtual machine also has its own clocks and processors.  So the tunnel measures how far those clocks are ahead of
ours, and how busy those processors are.

The tunnel has a thread with its own event loop, because some of its clients block.  `gateway` describes the frames.
"""

from __future__ import annotations

import asyncio
import inspect
import itertools
import socket
import struct
import threading
import time
from contextlib import suppress
from functools import partial
from typing import Any

from harness.backends.docker import gateway
from harness.backends.docker.engine import RELAY_IMAGE, TIMEOUT_S, engine_errors
from harness.backends.docker.gateway import CHUNK_BYTES, CLOCK, CLOCKS, CLOSE, DATA, OPEN, Frame, read_frame
from harness.backends.docker.workshop import Workshop
from harness.backends.real.hosts import ClockLead
from harness.backends.real.starvation import CPU_POLL_INTERVAL_S, CpuTimes
from harness.support.errors import HostError
from harness.support.last_words import last_words

LOOPBACK = "127.0.0.1"
ENGINE_HEADER = struct.Struct("!BxxxI")
"""The engine puts the number of the stream and a length before each piece of a container's output."""
STANDARD_OUTPUT = 1
UNREAD_BYTES_MAX = 64 << 20
"""A connection ends if its client leaves more than this unread."""
FIRST_CLOCK_READINGS = 20
CLOCK_EVERY_S = 1.0


def start_gateway(workshop: Workshop) -> Any:
    """Start the gateway in the network `control`.  Return a socket for its input and output.  Raises HostError."""
    with engine_errors("the gateway"):
        container = workshop.make_gateway(RELAY_IMAGE, ["python3", "-I", "-c", inspect.getsource(gateway)])
        streams = {"stdin": 1, "stdout": 1, "stderr": 1, "stream": 1}
        attached = container.attach_socket(params=streams)  # before the start, so that no output is missed
        try:
            container.start()
        except BaseException:
            _detach(attached)
            raise
    return attached


def _detach(attached: Any) -> None:
    """Close the library's response before the file below it.  Otherwise Python 3.13 prints an error later."""
    if (response := getattr(attached, "_response", None)) is not None:
        response.close()
    attached.close()


def corrected_lead(lead: int, *, asked: int, reading: int, answered: int) -> int:
    """Return the value nearest to `lead` by which another clock can be ahead of ours.

    That clock showed `reading` at some time between `asked` and `answered`.  So a slow answer changes nothing, and the
    lead of a clock that is our own stays exactly 0.
    """
    return min(max(lead, reading - answered), reading - asked)


class Tunnel:
    """Call `open`, then `publish` from any thread, and `close` in any case."""

    def __init__(self) -> None:
        self.clock_lead = ClockLead()
        self.broken: str | None = None
        """One line if the tunnel has ended by itself."""
        self._thread: threading.Thread | None = None
        self._is_settled = threading.Event()  # the gateway has answered, or never will
        self._closing = asyncio.Event()
        self._publishing = threading.Lock()
        self._listeners: dict[str, socket.socket] = {}
        self._servers: list[asyncio.Server] = []
        self._clients: dict[int, asyncio.StreamWriter] = {}
        self._numbers = itertools.count()
        self._clock_readings: asyncio.Queue[bytes] = asyncio.Queue()
        self._gateway_errors = b""
        self._ticks = self._ticks_given = CpuTimes(0, 0)
        self._looks_without_news = 0

    def open(self, attached: Any) -> None:
        """Take over the result of `start_gateway`, and wait until the gateway answers.  Raises HostError."""
        self._attached = attached
        self._socket = getattr(attached, "_sock", attached)  # without TLS, the library wraps it in a read-only file
        self._socket.settimeout(TIMEOUT_S)
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._run, name="docker-tunnel", daemon=True)
        self._thread.start()
        self._is_settled.wait()
        if self.broken is not None:
            raise HostError(self.broken)

    def publish(self, host: str, port: int) -> int:
        """Return the port on LOOPBACK that leads to an HTTP server in the network `control`.  Raises HostError."""
        target = f"{host}:{port}"
        with self._publishing, engine_errors(f"a port on {LOOPBACK}"):
            if target not in self._listeners:
                self._listeners[target] = socket.create_server((LOOPBACK, 0))
                asyncio.run_coroutine_threadsafe(self._listen(target), self._loop).result()
            return int(self._listeners[target].getsockname()[1])

    @property
    def leads_to_other_machine(self) -> bool:
        return self.clock_lead.monotonic != 0

    def processor_ticks(self) -> CpuTimes:
        """Return the time of the processors of another machine.  Call this every EVERY_S.

        If the gateway has not answered since the last call, it has had no processor.  That counts as one busy tick.
        """
        ticks = self._ticks
        if ticks is self._ticks_given:
            self._looks_without_news += 1
        self._ticks_given = ticks
        return CpuTimes(ticks.idle, ticks.total + self._looks_without_news)

    def close(self) -> None:
        thread, self._thread = self._thread, None
        if thread is not None:
            self._loop.call_soon_threadsafe(self._closing.set)
            thread.join()
            _detach(self._attached)
            self._socket.close()

    def _run(self) -> None:
        with asyncio.Runner(loop_factory=lambda: self._loop) as runner:
            runner.run(self._serve())

    async def _serve(self) -> None:
        from_engine, from_gateway = asyncio.StreamReader(), asyncio.StreamReader()
        self._loop.add_reader(self._socket, self._receive, from_engine)
        jobs = self._split_output(from_engine, from_gateway), self._deliver(from_gateway), self._compare_clocks()
        tasks = [asyncio.create_task(job) for job in jobs]
        await self._closing.wait()
        for task in tasks:
            task.cancel()
        for server in self._servers:
            server.close()
        self._drop_clients()

    def _break(self, problem: str) -> None:
        self.broken = self.broken or f"the gateway to the containers {problem}"
        self._is_settled.set()
        self._drop_clients()

    def _drop_clients(self) -> None:
        for client in self._clients.values():
            client.transport.abort()

    def _send(self, frame: Frame) -> None:
        """This blocks only for a moment, because the gateway always reads."""
        if self.broken is None:
            try:
                self._socket.sendall(frame.encode())
            except ConnectionError:
                return  # the output ends too, and has the reason
            except OSError as error:
                self._break(f"takes no requests: {error}")

    def _receive(self, from_engine: asyncio.StreamReader) -> None:
        with suppress(OSError):
            if data := self._socket.recv(CHUNK_BYTES):
                from_engine.feed_data(data)
                return
        self._loop.remove_reader(self._socket)
        from_engine.feed_eof()

    async def _split_output(self, from_engine: asyncio.StreamReader, from_gateway: asyncio.StreamReader) -> None:
        with suppress(asyncio.IncompleteReadError):
            while True:
                stream, length = ENGINE_HEADER.unpack(await from_engine.readexactly(ENGINE_HEADER.size))
                data = await from_engine.readexactly(length)
                if stream == STANDARD_OUTPUT:
                    from_gateway.feed_data(data)
                else:
                    self._gateway_errors = (self._gateway_errors + data)[-CHUNK_BYTES:]
        self._break(f"ended: {last_words(self._gateway_errors.decode(errors='replace')) or 'it said nothing'}")

    async def _deliver(self, from_gateway: asyncio.StreamReader) -> None:
        while frame := await read_frame(from_gateway):
            client = self._clients.get(frame.connection)
            if frame.kind == CLOCK:
                self._clock_readings.put_nowait(frame.data)
            elif client is None or client.is_closing():
                continue
            elif frame.kind == CLOSE:
                client.close()
            elif client.transport.get_write_buffer_size() > UNREAD_BYTES_MAX:
                client.transport.abort()
            else:
                client.write(frame.data)

    async def _listen(self, target: str) -> None:
        self._servers.append(await asyncio.start_server(partial(self._carry, target), sock=self._listeners[target]))

    async def _carry(self, target: str, requests: asyncio.StreamReader, client: asyncio.StreamWriter) -> None:
        number, is_open = next(self._numbers), False
        self._clients[number] = client
        with suppress(OSError, asyncio.CancelledError):  # Python 3.11 logs an error for a cancelled handler
            client.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while self.broken is None and (data := await requests.read(CHUNK_BYTES)):
                if not is_open:  # only now, so that the gateway's 503 cannot come before the request
                    self._send(Frame(OPEN, number, target.encode()))
                    is_open = True
                self._send(Frame(DATA, number, data))
        if is_open:
            self._send(Frame(CLOSE, number))
        self._clients.pop(number).close()

    async def _compare_clocks(self) -> None:
        """The comparison goes on, because the clocks of a virtual machine drift, and are set from time to time."""
        try:
            for _ in range(FIRST_CLOCK_READINGS):
                await self._read_clocks()
            self._is_settled.set()
            while True:
                await asyncio.sleep(CPU_POLL_INTERVAL_S / 3 if self.leads_to_other_machine else CLOCK_EVERY_S)
                await self._read_clocks()
        except TimeoutError:
            self._break(f"has not answered for {TIMEOUT_S} s")

    async def _read_clocks(self) -> None:
        asked_monotonic, asked_wall = time.monotonic_ns(), time.time_ns()
        self._send(Frame(CLOCK))
        async with asyncio.timeout(TIMEOUT_S):
            monotonic, wall, idle, total = CLOCKS.unpack(await self._clock_readings.get())
        self._ticks = CpuTimes(idle, total)
        lead = self.clock_lead
        self.clock_lead = ClockLead(
            corrected_lead(lead.monotonic, asked=asked_monotonic, reading=monotonic, answered=time.monotonic_ns()),
            corrected_lead(lead.wall, asked=asked_wall, reading=wall, answered=time.time_ns()),
        )
