"""The harness's side of a process of clients (`harness.subjects.adapter`)."""

from __future__ import annotations

import asyncio
import socket
import sys
from collections.abc import Sequence
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from harness.backends.adapter_calls import GRACE_SECONDS, NO_ANSWER, START_SECONDS
from harness.backends.backend import Answer
from harness.backends.namespaces.programs import Launch, Programs
from harness.backends.real.answers import ContractBroken, decode
from harness.subjects.adapter.adapter import Host, WrongAdapter
from harness.subjects.adapter.channel import Channel
from harness.subjects.adapter.log import Tell
from harness.support.errors import HostError
from harness.support.places import ROOT


class ClientProcess:
    """Runs at the place of `beside`.  Call `open` first, and `close` in any case.  `tell` gets the node's events."""

    def __init__(
        self,
        beside: Launch,
        log: Path,
        *,
        module: str = "harness.subjects.adapter",
        arguments: Sequence[str] = (),
        tell: Tell | None = None,
    ) -> None:
        self.tell = tell
        self._socket, theirs = socket.socketpair()
        with theirs:
            command = [sys.executable, "-u", "-m", module, str(theirs.fileno()), *arguments]
            launch = beside._replace(commands=[command], directory=str(ROOT))
            self.process = Programs(launch, log=log, descriptors=[theirs.fileno()])
        self.methods: Sequence[str] = ()
        self._numbers = count()
        self._waiting: dict[int, asyncio.Future[Sequence[Any]]] = {}
        self._listening: asyncio.Task[None] | None = None

    async def connect(self) -> None:
        self._channel = await Channel.on(self._socket)
        self._listening = asyncio.ensure_future(self._listen())
        self._listening.add_done_callback(self._give_up)

    async def open(self, adapter: Path, host: Host) -> None:
        await self.connect()
        answer = await self.exchange(START_SECONDS, adapter, host)
        if answer.outcome != "ok":
            raise HostError(f"{adapter.name} does not start on {host.name}: {self.process.last_words()}")
        self.methods = answer.value

    async def call(
        self, client: str, action: str, arguments: list[Any], timeout_s: float, result: bool, key_type: str = ""
    ) -> Answer:
        """Call a method of a client.  Without `result`, the answer has False or no value.  Raises WrongAdapter."""
        return await self.exchange(timeout_s + GRACE_SECONDS, client, action, arguments, timeout_s, result, key_type)

    async def exchange(self, timeout_s: float | None, *message: Any) -> Answer:
        if self._listening is None or self._listening.done():
            return Answer("fail", error="the client's process does not run")
        number = next(self._numbers)
        loop = asyncio.get_running_loop()
        answered = self._waiting[number] = loop.create_future()
        timer = None if timeout_s is None else loop.call_later(timeout_s, self._answer, number, NO_ANSWER)
        try:
            self._channel.post(number, *message)
            outcome, result, *took_ns = await answered
        finally:
            del self._waiting[number]
            if timer:
                timer.cancel()
        if outcome == "wrong":
            raise WrongAdapter(result)
        try:
            answer = Answer("ok", decode(result)) if outcome == "ok" else Answer(outcome, error=result)
        except ContractBroken as error:
            raise WrongAdapter(f"a client's result cannot be stored: {error}") from None
        return replace(answer, took_ns=took_ns[0]) if took_ns else answer

    async def _listen(self) -> None:
        with suppress(EOFError, ConnectionError):
            while True:
                number, *answer = await self._channel.receive()
                if number is not None:
                    self._answer(number, answer)
                elif self.tell:
                    self.tell(*answer)

    def _answer(self, number: int, answer: Sequence[Any]) -> None:
        if (answered := self._waiting.get(number)) and not answered.done():
            answered.set_result(answer)

    def _give_up(self, _listening: object) -> None:
        for number in self._waiting:
            self._answer(number, NO_ANSWER)

    async def close(self) -> None:
        await asyncio.to_thread(self.process.kill)
        if self._listening is None:
            self._socket.close()
        else:
            self._channel.writer.transport.abort()
            await self._listening
