"""Runs the test commands of a compose project in real containers.  The project then has no client of ours."""

from __future__ import annotations

import asyncio
import signal
import time
from collections.abc import Awaitable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from itertools import count

from harness.backends.adapter_calls import ATTEMPT_EVERY_S
from harness.backends.backend import Answer, Op
from harness.backends.containers.compose import command_rules as rules
from harness.backends.containers.compose.control import ComposeControl
from harness.backends.containers.compose.services import Services
from harness.backends.containers.container import Executed
from harness.backends.containers.machines import ContainerMachines
from harness.backends.containers.tools import run_beside
from harness.backends.namespaces.network import SwitchNetwork
from harness.plan.commands import Command
from harness.subjects.adapter.adapter import READY
from harness.subjects.subject import Subject
from harness.support.errors import HostError

COMMANDS_LOG = "commands.log"
AT_ONCE_MAX = 16
KILLED = 128 + signal.SIGKILL
"""The exit code of a command whose container has ended."""
END_SHOWS_S = 10.0
"""A busy engine may report the end of a container so much later than the end of a command in it."""
MARK = "KNHK_COMMAND"
"""This variable has another number for each command, and the command's children inherit it."""
KILL_MARKED = 'for _ in 1 2 3; do grep -lzxF "$0" /proc/[0-9]*/environ | cut -d/ -f3 | xargs -r kill -KILL; done'
REFUSED = "OCI runtime exec failed"

Life = float | None
"""When a container was last started.  None if it has ended, or if a fault is killing it."""


class CommandControl(ComposeControl):
    def __init__(
        self, machines: ContainerMachines, network: SwitchNetwork, subject: Subject, services: Services
    ) -> None:
        super().__init__(machines, network, subject, services)
        self._numbers = count()
        self._threads = ThreadPoolExecutor(AT_ONCE_MAX)  # commands must not hold up the threads in which faults run
        self._kills: list[asyncio.Task[None]] = []
        """Nothing starts until these have ended."""
        machines.logs.append(COMMANDS_LOG)

    def _has_client(self, node: int) -> bool:
        return False

    async def start(self) -> None:
        await super().start()
        await self._await_setup_complete()
        commands = self._machines.plan.commands
        if commands is not None and commands.first is not None:
            rules.check_first(commands.first, await self._run(commands.first))

    async def _await_setup_complete(self) -> None:
        outputs = [self._services.assertions(number) for number in range(len(self._services.members))]
        is_complete = partial(rules.is_setup_complete, outputs, start_s=self._subject.start_s)
        began_at = time.monotonic()
        while not await asyncio.to_thread(is_complete, waited_s=time.monotonic() - began_at):
            for node, process in self._machines.processes.items():
                if (code := process.exit_code()) is not None:
                    raise process.failed_start(f"node {node}", code)
            await asyncio.sleep(ATTEMPT_EVERY_S)

    async def invoke(self, instance: int, op: Op) -> Answer:
        if op.object:
            return await self._run(Command(op.object, op.action, instance))
        if op.action == READY and self._machines.runs(instance):
            await asyncio.gather(*self._kills)  # the wait for them must not take the final command's time
            self.readiness.forget_old_pass(instance)
            return Answer("ok", await self._why_not_ready(instance) is None)
        return await super().invoke(instance, op)

    async def _run(self, command: Command) -> Answer:
        until = time.monotonic() + rules.TIME_SHARE * self._timeout_s
        await asyncio.gather(*self._kills)
        process = self._containers.containers_of(command.node)
        if self._life(command.node) is None or await asyncio.to_thread(process.stopped):
            return rules.NOT_STARTED
        if time.monotonic() >= until:
            return Answer("fail", error="an earlier command was still being killed")
        life, mark = self._life(command.node), str(next(self._numbers))
        container = process.containers[0]
        execute = partial(container.execute, [command.path], timeout_s=self._timeout_s, environment={MARK: mark})
        execution = asyncio.get_running_loop().run_in_executor(self._threads, execute)
        await asyncio.wait([execution], timeout=until - time.monotonic())
        if not execution.done():
            self._kills.append(asyncio.create_task(self._kill(command, life, mark, execution)))
            return rules.timed_out(self._timeout_s)
        executed = execution.result()
        self._log(command, executed)
        if not executed.code:
            return rules.answer_to(executed)
        wait_s = END_SHOWS_S if executed.code == KILLED or executed.output.startswith(REFUSED) else 0
        if _met_a_pause(executed) or await self._ends(command.node, life, wait_s):
            return rules.INTERRUPTED
        return rules.answer_to(executed)

    async def _kill(self, command: Command, life: Life, mark: str, execution: Awaitable[Executed]) -> None:
        """The engine cannot end a command, and the image may have no program that could.  So a sidecar does it."""
        self._log(command, await execution)
        workshop, words = self._containers.workshop, ["sh", "-c", KILL_MARKED, f"{MARK}={mark}"]
        container = self._containers.containers_of(command.node).containers[0]
        try:
            await asyncio.to_thread(run_beside, workshop.client, container.id, words, labels=workshop.labels)
        except HostError:
            if not await self._ends(command.node, life, END_SHOWS_S):  # else the command has ended with its container
                raise

    def _life(self, node: int) -> Life:
        process = self._containers.containers_of(node)
        return process.started_at if self._machines.runs(node) and process.up_for_s() else None

    async def _ends(self, node: int, life: Life, wait_s: float) -> bool:
        """Whether this life of the node's container is over, or ends within the time."""
        until = time.monotonic() + wait_s
        while life is not None and self._life(node) == life:
            if time.monotonic() >= until:
                return False
            await asyncio.sleep(ATTEMPT_EVERY_S)
        return True

    def _log(self, command: Command, executed: Executed) -> None:
        with suppress(OSError), (self._machines.home(command.node) / COMMANDS_LOG).open("a") as log:
            log.write(rules.log_text(command, executed))

    async def stop(self) -> None:
        try:
            await super().stop()
        finally:
            await asyncio.gather(*self._kills, return_exceptions=True)
            self._threads.shutdown(wait=False, cancel_futures=True)


def _met_a_pause(executed: Executed) -> bool:
    """If a pause meets the start of a command, the runtime's refusal looks like the command's own failure."""
    return executed.output.startswith(REFUSED) and "paused" in executed.output
