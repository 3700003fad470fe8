"""Runs an asyncio program in network namespaces.  One process is the node and answers its clients, too."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from functools import partial

from checkers.client_errors import NOT_STARTED
from harness.backends.adapter_calls import ATTEMPT_SECONDS, HARNESS
from harness.backends.backend import Answer, Op
from harness.backends.local.machines import LOG, LocalMachines
from harness.backends.local.processes import Process
from harness.backends.namespaces.client import ClientProcess
from harness.backends.namespaces.control import AdapterControl
from harness.backends.namespaces.network import SwitchNetwork
from harness.backends.real.configuration import DATA
from harness.backends.supervision.role_start import is_ready_a_health_check
from harness.subjects.adapter.adapter import WrongAdapter, import_path_for
from harness.subjects.adapter.node import LAST_REPORTS
from harness.subjects.subject import Subject


class AsyncioControl(AdapterControl):
    """The harness's own process never imports such an adapter.  Nodes that are servers are left to the base class."""

    def __init__(self, machines: LocalMachines, network: SwitchNetwork, subject: Subject) -> None:
        super().__init__(machines, network, subject)
        self._starts: dict[int, asyncio.Task[Answer]] = {}
        self._restarts: set[asyncio.Task[None]] = set()

    def _make_shared(self, instance: int) -> None:
        """The first node of an asyncio program does it."""
        if self._is_server(instance):
            super()._make_shared(instance)

    async def _boot(self, instance: int) -> None:
        await (super()._boot(instance) if self._is_server(instance) else self._boot_program(instance))

    async def _boot_program(self, instance: int) -> None:
        """Return when the adapter is imported.  `start` may wait for other nodes."""
        self._starts.pop(instance, None)
        if instance in self._clients:
            await self._clients.pop(instance).close()
        client = self._new_program(instance)
        again = partial(self._start_again, instance)
        self._machines.run(
            instance, self._under_policy(instance, client.process, again, partial(self._exited, instance))
        )
        await self._start_program(instance, client)

    def _new_program(self, instance: int) -> ClientProcess:
        subject, home, clock = self._machines.subjects[instance], self._machines.home(instance), self._clock(instance)
        (home / DATA).mkdir(mode=0o700, exist_ok=True)
        environment = {"PYTHONHASHSEED": "0", **self._machines.environment(instance)}
        place = self._place(instance)._replace(environment=environment, user=subject.user)
        place = place._replace(confinement=self._machines.confine(instance))
        if clock:
            place = clock.prepare(place)
        tell = self._logs[instance].tell if instance < len(self._logs) else None
        return ClientProcess(place, home / LOG, module="harness.subjects.adapter.node", tell=tell)

    def _start_again(self, node: int) -> Process:
        """The thread of the node's restart policy calls this."""
        client = self._new_program(node)
        self._loop.call_soon_threadsafe(self._take_over, node, client)
        return client.process

    def _take_over(self, node: int, client: ClientProcess) -> None:
        async def start(former: ClientProcess | None) -> None:
            if former is not None:
                await former.close()
            if self._clients.get(node) is client:  # a fault may have killed and restarted the node meanwhile
                with suppress(WrongAdapter):  # the first start has imported the same adapter
                    await self._start_program(node, client)

        self._starts.pop(node, None)
        former, self._clients[node] = self._clients.get(node), client
        task = asyncio.ensure_future(start(former))
        self._restarts.add(task)
        task.add_done_callback(self._restarts.discard)

    async def _start_program(self, instance: int, client: ClientProcess) -> None:
        subject = self._machines.subjects[instance]
        self._clients[instance] = client
        await client.connect()
        path, host = import_path_for(subject.adapter_file), self._host(instance)
        await client.exchange(subject.start_s, subject.adapter_file, host, path, subject.expected_exceptions)
        if self._clients.get(instance) is not client:  # it has ended during the import, and has started again
            return
        start = self._starts[instance] = asyncio.ensure_future(client.exchange(None))
        start.add_done_callback(lambda _: start.cancelled() or start.exception())  # one node's error ends the run

    def _has_started(self, instance: int) -> bool:
        """Raises WrongAdapter."""
        if self._is_server(instance):
            return True
        start = self._starts.get(instance)
        if start is None or not start.done() or start.result().outcome != "ok" or instance not in self._clients:
            return False
        if not self._clients[instance].methods:
            self._clients[instance].methods = start.result().value
            self._confirm_hooks(instance)
        return True

    async def _why_not_ready(self, instance: int) -> str | None:
        return await (
            super()._why_not_ready(instance) if self._is_server(instance) else self.attempt(instance, "ready")
        )

    async def _why_not_healthy(self, node: int) -> str | None:
        if self._is_server(node):
            return await super()._why_not_healthy(node)
        if not self._has_started(node):
            return NOT_STARTED
        return await self.attempt(node, "ready") if is_ready_a_health_check(self._methods(node).__contains__) else None

    async def attempt(self, instance: int, method: str, timeout_s: float = ATTEMPT_SECONDS) -> str | None:
        needed = self._machines.present if method == "setup" and not self._is_server(instance) else [instance]
        if late := [node for node in needed if not self._has_started(node)]:
            return NOT_STARTED if instance in late else f"{NOT_STARTED} on node {late[0]}"
        return await super().attempt(instance, method, timeout_s)

    async def invoke(self, instance: int, op: Op) -> Answer:
        if self._machines.runs(instance) and not self._has_started(instance):
            return Answer("fail", error=NOT_STARTED)
        return await super().invoke(instance, op)

    async def stop(self) -> None:
        started = [
            client for node, client in self._clients.items() if node in self._starts and self._starts[node].done()
        ]
        await asyncio.gather(*(client.call(HARNESS, LAST_REPORTS, [], 1.0, result=False) for client in started))
        for client in self._clients.values():
            client.tell = None  # what a node says about the end of its peers is no part of the run
        await super().stop()
        await asyncio.gather(*self._restarts, return_exceptions=True)
        await asyncio.gather(*(client.close() for client in self._clients.values()))  # of a restart in the last moment
