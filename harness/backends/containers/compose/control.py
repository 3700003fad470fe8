"""Controls the services of a compose project.  The clients are those of any adapter, in the networks of the nodes.

An exit under a restart policy becomes the event "exited", and `checkers.service.crashes` judges it.  Many services end
until their database is up, so an exit before the service is ready is marked as part of its start.  A service without a
health check and without a client shows no readiness; it counts as ready when it has run for STEADY_S.

The load waits for each node's health check, also if no service depends on it.  But Compose starts a project even if
such a check never passes.  So that wait only has an end, and never fails.  If the node's client has got an answer,
the service is up, and its first check need not wait for the interval.
"""

from __future__ import annotations

import asyncio
import sys
import time
from functools import cache, partial
from pathlib import Path

from checkers.service.restarts import EXITED, STAYS_DOWN
from harness.backends.adapter_calls import ATTEMPT_EVERY_S
from harness.backends.containers.compose.definitions import RESOLVER
from harness.backends.containers.compose.health_monitor import PATIENCE_S_MAX, HealthMonitor
from harness.backends.containers.compose.services import Services
from harness.backends.containers.compose.start_order import StartOrder
from harness.backends.containers.machines import ContainerMachines
from harness.backends.containers.process import Exit
from harness.backends.namespaces.client import ClientProcess
from harness.backends.namespaces.control import CLIENT_LOG, AdapterControl
from harness.backends.namespaces.network import SwitchNetwork
from harness.backends.real.hosts import for_all, together
from harness.subjects.subject import Subject
from harness.support.errors import NotReady
from harness.support.output import say

STEADY_S = 3.0
"""A service that has run for so long has come up."""
LAST_TRIES = 5
"""A service stays down if it ends so often after the run, and never comes up."""
RESOLV_CONF = Path("/etc/resolv.conf")


class ComposeControl(AdapterControl):
    def __init__(
        self, machines: ContainerMachines, network: SwitchNetwork, subject: Subject, services: Services
    ) -> None:
        super().__init__(machines, network, subject, make_clock=machines.clock)
        self._containers, self._services, self._subject = machines, services, subject
        self.is_up = False
        """Whether the start is over."""
        self._came_up: set[int] = set()
        self._last_exits: dict[int, Exit] = {}
        self._monitors: dict[int, HealthMonitor] = {}
        self._unawaited: set[int] = set()
        """The nodes whose health checks did not pass at the start, and so say nothing about them."""

    async def start(self) -> None:
        await asyncio.to_thread(self._services.serve_names)
        for node in range(self._nodes):
            await self.install(node)
        self._start_monitors()
        order = StartOrder(self._services, self._launch_container, self._monitors, self._subject.start_s)
        steps = [partial(order.start, number) for number in range(len(self._services.members))]
        steps += [partial(self._open_client, node) for node in range(self._nodes)]
        try:
            await together(steps)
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

    async def _await_health(self, node: int) -> None:
        """Wait while a check is due within `start_s`, or within its start period.  Raises NotReady if the node ends."""
        monitor, process = self._monitors[node], self._services.started[node]
        if self._answers_clients(node):
            monitor.hurry()
        until = time.monotonic() + max(self._subject.start_s, min(monitor.check.start_period_s, PATIENCE_S_MAX))
        while problem := monitor.health.problem():
            process.trim_log()
            if (code := process.exit_code()) is not None:
                raise process.failed_start(f"node {node}", code)
            keeps_ending = process.restarts and time.monotonic() > until
            if monitor.due_at > until or monitor.health.cannot_run or keeps_ending:
                self._unawaited.add(node)
                service = self._services.members[node].service
                _warn_once(f"the load does not wait longer for {service} to become healthy: {problem}")
                return
            await asyncio.sleep(ATTEMPT_EVERY_S)

    def _may_need_longer(self, node: int) -> bool:
        return node in self._monitors and self._monitors[node].is_starting()

    def _refuse_unknown_job(self) -> None:
        for node, process in self._machines.processes.copy().items():
            if process.exit_code() == 0:
                service = self._services.members[node].service
                remedy = f'if it shall run only once, put jobs = ["{service}"] into the subject\'s file'
                raise NotReady(f"{service} ended while starting (exit 0); {remedy}", process.log_tail()) from None

    async def _boot(self, instance: int) -> None:
        await self._launch_container(instance)

    async def _launch_container(self, number: int) -> None:
        def launch() -> None:  # a cancelled task does not end this thread, so `stop` knows each container
            process = self._services.launch(number, partial(self._exited, number))
            if not self._services.is_job(number):
                self._machines.run(number, process)

        await asyncio.to_thread(launch)

    def _has_client(self, node: int) -> bool:
        """The subject's client is written for the services that take the load.  Another role may name its own."""
        if node not in self._idle:
            return self._recipe(node).has_client(needed=True)
        has_own_adapter = self._machines.subjects[node].adapter_file != self._subject.adapter_file
        return has_own_adapter and self._recipe(node).has_client(needed=False)

    async def _open_client(self, node: int) -> None:
        if not self._has_client(node):
            return
        place, home = self._place(node), self._machines.home(node)
        self._host(node).data.mkdir(exist_ok=True)
        zone = self._services.zone
        with (home / "hosts").open("a") as hosts:  # this machine may ask a daemon of its own before any name server
            for name, numbers in zone.names.items():
                if len(numbers) == 1:
                    hosts.write(f"{zone.ips[numbers[0]][0]} {name}\n")
        if RESOLV_CONF.exists():
            (home / RESOLV_CONF.name).write_text(f"nameserver {RESOLVER}\n")
            place = place._replace(binds={str(RESOLV_CONF): str(home / RESOLV_CONF.name), **place.binds})
        client = self._clients[node] = ClientProcess(place, home / CLIENT_LOG, arguments=self._client_arguments)
        await client.open(self._machines.subjects[node].adapter_file, self._host(node))

    async def _why_not_ready(self, instance: int) -> str | None:
        if not self._services.started[instance].up_for_s():
            return "it has ended, and its restart policy starts it again"
        if problem := await super()._why_not_ready(instance):
            return problem
        if not self.is_up or instance not in self._monitors or instance in self._unawaited:
            return None
        if self._answers_clients(instance):
            self._monitors[instance].hurry()
        return self._monitors[instance].health.problem()

    def _exited(self, number: int, exit: Exit) -> None:
        if self._services.is_job(number):
            return
        was_healthy = number in self._monitors and self._monitors[number].has_ever_passed
        if number in self._clients or was_healthy or exit.after_s >= STEADY_S:
            self._came_up.add(number)
        is_starting = not self.is_up or number not in self._came_up
        self._last_exits[number] = exit
        self._containers.tell(number, EXITED, {"error": exit.reason, "starting": is_starting})

    async def last_look(self) -> None:
        if self._all_should_run():
            await for_all(list(self._last_exits), self._see_whether_it_stays_down)

    def _all_should_run(self) -> bool:
        """A service may well keep ending while another one is down."""
        return all(self._machines.runs(node) and not self._machines.paused(node) for node in range(self._nodes))

    async def _see_whether_it_stays_down(self, node: int) -> None:
        """The run may have ended between two exits, so wait until the service has come up."""
        process = self._services.started[node]
        restarts, until = process.restarts, time.monotonic() + 2 * LAST_TRIES * STEADY_S
        while process.restarts and process.up_for_s() < STEADY_S and time.monotonic() < until:
            if process.restarts - restarts >= LAST_TRIES or process.exit_code() is not None:
                self._containers.tell(node, STAYS_DOWN, {"error": self._last_exits[node].reason})
                return
            await asyncio.sleep(ATTEMPT_EVERY_S)

    async def stop(self) -> None:
        """A job runs only if the start has failed."""
        await asyncio.gather(*(monitor.stop() for monitor in self._monitors.values()))
        jobs = [job for number, job in self._services.started.items() if self._services.is_job(number)]
        await asyncio.gather(*(asyncio.to_thread(job.kill) for job in jobs), return_exceptions=True)
        await super().stop()
        self._services.close()


@cache
def _warn_once(line: str) -> None:
    say(line, file=sys.stderr)
