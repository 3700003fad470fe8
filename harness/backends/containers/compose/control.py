"""Controls the services of a compose project.  The clients are those of any adapter, in the networks of the nodes.

`supervision.start_order` and `readiness.py` have the rules, which the simulator follows too.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from functools import partial

from checkers.service.restarts import EXITED
from harness.backends.adapter_calls import ATTEMPT_EVERY_S
from harness.backends.containers.compose.health_monitor import HealthMonitor
from harness.backends.containers.compose.readiness import Readiness, has_client, unknown_job
from harness.backends.containers.compose.services import Services
from harness.backends.containers.machines import ContainerMachines
from harness.backends.namespaces.client import ClientProcess
from harness.backends.namespaces.control import CLIENT_LOG, AdapterControl, warn_once
from harness.backends.namespaces.network import SwitchNetwork
from harness.backends.real.hosts import for_all, run_concurrently
from harness.backends.supervision.exits import BETWEEN_STARTS, Exit
from harness.backends.supervision.start_order import StartOrder
from harness.subjects.subject import Subject
from harness.support.errors import HostError, NotReady


class ComposeControl(AdapterControl):
    def __init__(
        self, machines: ContainerMachines, network: SwitchNetwork, subject: Subject, services: Services
    ) -> None:
        super().__init__(machines, network, subject, make_clock=machines.clock)
        self._containers, self._services, self._subject = machines, services, subject
        self._monitors: dict[int, HealthMonitor] = {}
        self.readiness = Readiness(
            services.members, self._monitors, start_s=subject.start_s, warn=lambda node, line: warn_once(line)
        )
        self.exits = self.readiness

    async def start(self) -> None:
        for node in range(self._nodes):
            await self.install(node)
        self._start_monitors()
        order = StartOrder(self._services.members, self._monitors, self._subject.start_s)
        steps = [partial(self._start_in_order, order, number) for number in range(len(self._services.members))]
        steps += [partial(self._open_client, node) for node in range(self._nodes)]
        try:
            await run_concurrently(steps)
            checked = [node for node in range(self._nodes) if node in self._monitors]
            await for_all([node for node in checked if not self._answers_clients(node)], self._await_health)
            await self._await_cluster()
            await for_all([node for node in checked if self._answers_clients(node)], self._await_health)
        except NotReady:
            self._refuse_unknown_job()
            raise

    def _start_monitors(self) -> None:
        for number in range(len(self._services.members)):
            if check := self._services.health_check(number):
                latest = partial(self._services.started.get, number)
                self._monitors[number] = HealthMonitor(check, latest, start_s=self._subject.start_s)
                self._monitors[number].start()

    def _answers_clients(self, node: int) -> bool:
        return node in self._clients and node not in self._idle

    async def _start_in_order(self, order: StartOrder, number: int) -> None:
        await self._wait_while(partial(order.why_not_due, number))
        await self._launch_container(number)
        order.note_start(number, self._services.started[number])
        await self._wait_while(partial(order.why_not_over, number))

    async def _await_health(self, node: int) -> None:
        life, has_answered = self._services.started[node], self._answers_clients(node)
        await self._wait_while(partial(self.readiness.why_load_waits, node, life, has_answered=has_answered))

    async def _wait_while(self, problem_at: Callable[[float], str | None]) -> None:
        while problem_at(time.monotonic()):
            for process in list(self._services.started.values()):  # a thread may be starting another one
                process.trim_log()
                if process.lost:
                    raise HostError(process.lost)
            await asyncio.sleep(ATTEMPT_EVERY_S)

    def _may_need_longer(self, node: int) -> bool:
        return self.readiness.may_need_longer(node, time.monotonic())

    def _refuse_unknown_job(self) -> None:
        for node, process in self._machines.processes.copy().items():
            if process.exit_code() == 0:
                raise NotReady(unknown_job(self._services.members[node].service), process.log_tail()) from None

    async def _boot(self, instance: int) -> None:
        await self._launch_container(instance)

    async def _launch_container(self, number: int) -> None:
        def launch() -> None:  # a cancelled task does not end this thread, so `stop` knows each container
            process = self._services.launch(number, partial(self._exited, number))
            if not self._services.is_job(number):
                self._machines.run(number, process)

        await asyncio.to_thread(launch)

    def _has_client(self, node: int) -> bool:
        has_own_adapter = self._machines.subjects[node].adapter_file != self._subject.adapter_file
        return has_client(self._recipe(node), takes_load=node not in self._idle, has_own_adapter=has_own_adapter)

    async def _open_client(self, node: int) -> None:
        if not self._has_client(node):
            return
        place, home = self._place(node), self._machines.home(node)
        self._host(node).data.mkdir(exist_ok=True)
        client = self._clients[node] = ClientProcess(place, home / CLIENT_LOG, arguments=self._client_arguments)
        await client.open(self._machines.subjects[node].adapter_file, self._host(node))
        self._confirm_hooks(node)

    async def _why_not_ready(self, instance: int) -> str | None:
        if not self._services.started[instance].up_for_s():
            return BETWEEN_STARTS
        if problem := await super()._why_not_ready(instance):
            return problem
        return self.readiness.why_not_healthy(instance, has_answered=self._answers_clients(instance))

    def _exited(self, number: int, exit: Exit) -> None:
        if not self._services.is_job(number):
            data = self.readiness.note_exit(number, exit, has_client=number in self._clients)
            self._containers.tell(number, EXITED, data)

    async def stop(self) -> None:
        """A job runs only if the start has failed."""
        await asyncio.gather(*(monitor.stop() for monitor in self._monitors.values()))
        jobs = [job for number, job in self._services.started.items() if self._services.is_job(number)]
        await asyncio.gather(*(asyncio.to_thread(job.kill) for job in jobs), return_exceptions=True)
        await super().stop()
