"""Starts the program of one life, and turns the host's requests into calls of the adapter's methods."""

from __future__ import annotations

import asyncio
import json
from typing import Any, NoReturn

from checkers import client_errors
from checkers.exposure.lies import HOOK_UNCONFIRMED
from checkers.surrogates import storable
from harness.backends.backend import Answer, Op
from harness.backends.simulator.aio import deadlocks, fence
from harness.backends.simulator.aio.hashes import number_instances
from harness.backends.simulator.aio.node import AsyncioNode
from harness.backends.simulator.aio.own_errors import end_run_if_ours
from harness.backends.supervision.role_start import RoleStart, is_ready_a_health_check
from harness.plan.limits import SECOND
from harness.plan.plan import Plan
from harness.subjects.adapter.adapter import JOIN, WrongAdapter, arguments_of, first_to_prepare, load_adapter
from harness.subjects.adapter.addresses import for_set_up
from harness.subjects.adapter.channel import as_json
from harness.subjects.adapter.environment import set_environment
from harness.subjects.adapter.exceptions import traceback_of
from harness.subjects.adapter.flags import Flags
from harness.subjects.adapter.own_hooks import report_of
from harness.subjects.adapter.program import Program, blocks
from harness.subjects.adapter.results import checked, has_result
from harness.subjects.hooks import AssumedHooks
from harness.subjects.subject import Subject
from harness.support.named import describe
from knhk_mesh.effects import Effect, Event, Instant

ATTEMPT_EVERY_S = 0.1


class Calls:
    """With `patient`, requests wait until `start` has returned.  Otherwise they fail meanwhile."""

    def __init__(self, life: AsyncioNode, subject: Subject, turns: RoleStart, plan: Plan, *, patient: bool) -> None:
        life.kept.append(self)
        self.life = life
        self.problem: str | None = client_errors.NOT_STARTED
        """Why the node is not ready."""
        self._traceback: list[str] = []
        self._subject = subject
        self._turns = turns
        self._assumed_hooks = AssumedHooks(subject, plan)
        self._patient = patient
        self._program = Program(end_run_if_ours)
        self._flags = Flags()
        self._started = asyncio.Event()

    @property
    def traceback(self) -> list[str]:
        """Where `start` has failed, or the stacks of a deadlock."""
        deadlock = deadlocks.find(self.life.threads, self.life.host.simulator.now)
        if deadlock is None:
            return self._traceback
        return [*deadlock.traceback, f"a deadlock: {deadlock.error}"]

    @property
    def own_object(self) -> Any:
        """What `start` has returned, or None."""
        return self._program.actions

    _node = own_object  # `heap` measures this object

    def start(self, now: Instant) -> list[Effect]:
        self.life.spawn(self._start())
        return [Event("started", {})]

    async def _start(self) -> None:
        life = self.life
        while not self._turns.may_start(life.place.number, life.now / SECOND):
            await asyncio.sleep(ATTEMPT_EVERY_S)
        if self._turns.is_awaited(life.place.number):
            self._turns.note_health(life.place.number, self.problem)
        try:
            set_environment(self._subject.adapter_file, life.place)
            adapter = load_adapter(self._subject.adapter_file)
            life.modules.new.append(adapter.__name__)
            number_instances(adapter, adapter.__name__)
            if first_to_prepare(life.place, self._subject.adapter_file) and hasattr(adapter, "prepare"):
                adapter.prepare(for_set_up(life.place).nodes)
            if blocks(adapter):
                life.threads.use()
            await self._program.start(adapter, life.place)
        except WrongAdapter as error:
            self._wrong(error)
        except (Exception, asyncio.CancelledError) as error:
            self.problem = f"start raised {describe(error)}"
            self._traceback = traceback_of(error)
            life.host.exceptions.unhandled("start", error, life.now)
            life.crash(self.problem)
        else:
            self.problem = None
            if error_in_hooks := self._assumed_hooks.difference(report_of(self.own_object)):
                life.host.log.tell(HOOK_UNCONFIRMED, life.now, {"error": error_in_hooks})
            life.host.has_started(life)
            self._started.set()
            if self._subject.start_in_turn:
                await self._repeat(JOIN, "join")
                self._turns.note(life.place.number, None)
            await self._check_health()

    async def _check_health(self) -> None:
        """Ask again and again while another role waits for this node.  `supervision.role_start` has the rule."""
        number = self.life.place.number
        while self._turns.is_awaited(number):
            outcome, result = await self._call("ready", []) if is_ready_a_health_check(self.has) else ("ok", None)
            is_healthy = outcome == "ok" and result is not False
            self._turns.note_health(number, None if is_healthy else f"ready: {result}")
            await asyncio.sleep(ATTEMPT_EVERY_S)

    def has(self, method: str) -> bool:
        return self._program.has(method)

    def attempt(self, method: str) -> None:
        """Call an optional method until it neither raises an exception nor returns False."""
        if self._program.has(method):
            self.problem = f"{method} has not returned"
            self.life.spawn(self._repeat(method, method))

    async def _repeat(self, action: str, method: str) -> None:
        self.problem = f"{method} has not returned"
        while True:
            outcome, result = await self._call(action, [])
            if outcome == "ok" and result is not False:
                break
            self.problem = f"{method}: {result}"
            await asyncio.sleep(ATTEMPT_EVERY_S)
        self.problem = None

    def leave(self, now: Instant) -> list[Effect]:
        self.attempt("leave")
        return []

    def submit(self, now: Instant, request: int, op: Op) -> list[Effect]:
        self.life.spawn(self._answer(request, op))
        return []

    async def _answer(self, request: int, op: Op) -> None:
        life = self.life
        if self._patient:
            await self._started.wait()
        outcome, result = await self._call(op.action, arguments_of(op, life.place), op.type)
        if outcome == "ok":
            answer, encoded = self._success(op, result)
        else:
            answer, encoded = Answer(outcome, error=result), b""
        simulator = life.host.simulator
        simulator.note(f"node {life.place.number} answers {op.action}: {outcome} ".encode() + encoded)
        simulator.at(life.now, life.host.reply, request, answer)  # the life may be ahead of the simulator

    def _success(self, op: Op, result: object) -> tuple[Answer, bytes]:
        """Return the answer and its JSON.  The way through JSON makes a copy, as the answer of a real process is."""
        try:
            if not has_result(op):
                result = self._flags.kept(op.action, result)
            encoded = as_json(result, op.action)
            copy = None if encoded == b"null" else storable(json.loads(encoded.decode()))
            return Answer("ok", checked(op, copy, self.life.place)), encoded
        except WrongAdapter as error:
            self._wrong(error)

    async def _call(self, action: str, arguments: list[Any], key_type: str = "") -> tuple[str, Any]:
        try:
            return await self._program.invoke("", action, arguments, 0, key_type)
        except WrongAdapter as error:
            self._wrong(error)

    def _wrong(self, error: WrongAdapter) -> NoReturn:
        name = self._subject.adapter_file.name
        message = str(error)
        if not message.startswith(name):
            message = f"{name}: {message}"
        fence.end_run(message)
