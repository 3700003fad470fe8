"""Our side of one node's process of clients, `harness.subjects.adapter`.  That process is the same as on real nodes."""

from __future__ import annotations

import socket
import sys
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import count
from typing import Any, NoReturn

import msgspec

from checkers.exposure.lies import HOOK_UNCONFIRMED
from checkers.surrogates import decode_json
from harness.backends.adapter_calls import GRACE_SECONDS, NO_ANSWER, START_SECONDS, Call
from harness.backends.backend import Answer
from harness.backends.simulator.lockstep.servers.program import Machine, NodeProgram
from harness.plan.bundled import CHECK_SUBJECT
from harness.plan.limits import SECOND
from harness.plan.plan import Plan
from harness.subjects.adapter import UNWATCHED, VIRTUAL
from harness.subjects.adapter.adapter import WrongAdapter
from harness.subjects.adapter.channel import framed, take_messages
from harness.subjects.hooks import AssumedHooks
from harness.subjects.subject import Subject
from harness.support.errors import NotReady, RunBroken
from harness.support.places import ROOT

CHUNK_BYTES = 1 << 20
ENVIRONMENT = {"PYTHONHASHSEED": "0"}


class ClientProcess:
    """`methods` has the names of the client's attributes, and is None until the adapter is imported."""

    def __init__(
        self, machine: Machine, subject: Subject, plan: Plan, tell: Callable[[str, dict[str, Any]], None]
    ) -> None:
        self.methods: Sequence[str] | None = None
        self._machine = machine
        self._adapter = subject.adapter_file
        self._assumed_hooks, self._tell = AssumedHooks(subject, plan), tell
        self._numbers = count()
        self._waiting: dict[int, Callable[[Answer], None]] = {}
        self._unsent = bytearray()
        self._received = bytearray()
        self._socket, theirs = socket.socketpair()
        self._socket.setblocking(False)
        with theirs:
            unwatched = [] if plan.campaign == CHECK_SUBJECT else [UNWATCHED]  # only it asks whom the clients dial
            arguments = [str(theirs.fileno()), *unwatched, VIRTUAL]
            command = [sys.executable, "-u", "-m", "harness.subjects.adapter", *arguments]
            self.program = NodeProgram(
                machine, command, ENVIRONMENT, ROOT, on_exit=self._ended, channel=theirs.fileno()
            )
        self.program.wires.watch(self._socket.fileno(), self._exchange_bytes)
        self._ask((self._adapter, machine.place), START_SECONDS, self._opened)

    def _opened(self, answer: Answer) -> None:
        if answer.outcome != "ok":
            self._ended(str(answer.error))
        self.methods = answer.value
        if error := self._assumed_hooks.difference(answer.value):
            self._tell(HOOK_UNCONFIRMED, {"error": error})

    def _ended(self, how: str) -> NoReturn:
        name = self._machine.place.name
        why = f"{how}: {self.program.last_words}"
        if self.methods is None:
            raise NotReady(f"{self._adapter.name} does not start on {name} ({why})")
        raise RunBroken(f"the clients of {name} ended ({why})")

    def call(self, call: Call, done: Callable[[Answer], None]) -> None:
        self._ask(tuple(call), call.timeout_s + GRACE_SECONDS, done)

    def _ask(self, message: tuple[Any, ...], timeout_s: float, done: Callable[[Answer], None]) -> None:
        loop = self._machine.loop
        number = next(self._numbers)
        self._waiting[number] = done
        loop.at(loop.now + int(timeout_s * SECOND), self._answer, number, *NO_ANSWER)
        self._unsent += framed((number, *message))
        self._send()
        self.program.catch_up()

    def _send(self) -> None:
        with suppress(BlockingIOError):
            while self._unsent:
                del self._unsent[: self._socket.send(self._unsent)]
                self.program.wires.has_news = True

    def _exchange_bytes(self, events: int) -> None:
        """The answers are events of their own, because the program may still be in the middle of its turn."""
        with suppress(BlockingIOError, ConnectionError):
            while data := self._socket.recv(CHUNK_BYTES):
                self._received += data
                self.program.wires.has_news = True  # it may wait for room
        loop = self._machine.loop
        for message in take_messages(self._received):
            loop.at(loop.now, self._answer, *message)
        self._send()

    def _answer(self, number: int, outcome: str, result: Any) -> None:
        done = self._waiting.pop(number, None)
        if done is None:
            return
        if outcome == "wrong":
            raise WrongAdapter(result)
        if outcome != "ok":
            done(Answer(outcome, error=result))
            return
        try:
            value = decode_json(result)
        except (msgspec.DecodeError, RecursionError) as error:
            raise WrongAdapter(f"a client's result cannot be stored: {error}") from None
        done(Answer("ok", value))
