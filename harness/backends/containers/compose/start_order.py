"""Starts a project's containers in the order of `depends_on`: each as soon as what it depends on is there.

A wait lasts `start_s`.  That for a health check goes on while Compose would wait, which is until the container is
unhealthy.  Unlike Compose, it does not fail before `start_s`, because our other clusters may slow the container down.

The start includes the end of each job, even if no service waits for it.  A fault could otherwise break a migration.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Mapping

from harness.backends.containers.compose.health_monitor import LOOK_EVERY_S, HealthMonitor
from harness.backends.containers.compose.services import Services
from harness.support.errors import NotReady

HEALTHY, COMPLETED = "service_healthy", "service_completed_successfully"


class StartOrder:
    """`launch` starts the container with a number.  `monitors` has one for each container with a health check."""

    def __init__(
        self,
        services: Services,
        launch: Callable[[int], Awaitable[None]],
        monitors: Mapping[int, HealthMonitor],
        start_s: float,
    ) -> None:
        self._services, self._launch, self._monitors, self._start_s = services, launch, monitors, start_s
        self._launched = [asyncio.Event() for _ in services.members]

    async def start(self, number: int) -> None:
        """Call this for all containers at once.  Raises NotReady."""
        members = self._services.members
        for service, dependency in members[number].spec.get("depends_on", {}).items():
            for other, member in enumerate(members):
                if member.service == service:
                    await self._await(other, dependency["condition"], required=dependency.get("required", True))
        await self._launch(number)
        self._launched[number].set()
        if self._services.is_job(number):
            await self._await(number, COMPLETED, required=not self._is_optional(members[number].service))

    def _is_optional(self, service: str) -> bool:
        dependencies = [member.spec.get("depends_on", {}).get(service) for member in self._services.members]
        required = [dependency.get("required", True) for dependency in dependencies if dependency]
        return bool(required) and not any(required)

    async def _await(self, number: int, condition: str, *, required: bool) -> None:
        await self._launched[number].wait()
        try:
            await self._until(number, condition, required=required)
        except NotReady:
            if required:
                raise

    async def _until(self, number: int, condition: str, *, required: bool) -> None:
        name, process = self._services.members[number].name, self._services.started[number]
        monitor = self._monitors.get(number) if condition == HEALTHY else None
        until = time.monotonic() + self._start_s
        while problem := self._why_not(number, condition):
            process.trim_log()
            if (code := process.exit_code()) is not None and self._why_not(number, condition):
                raise process.failed_start(name, code)
            if monitor and monitor.health.is_unhealthy and not required:
                return
            if time.monotonic() > until and not (monitor and monitor.is_starting()):
                message = f"{name} is not ready after {self._start_s:g} s (start_s): {problem}"
                raise NotReady(message, process.log_tail())
            await asyncio.sleep(LOOK_EVERY_S)

    def _why_not(self, number: int, condition: str) -> str | None:
        if condition == HEALTHY and number in self._monitors:
            monitor = self._monitors[number]
            return None if monitor.has_ever_passed else monitor.health.problem()
        if condition == COMPLETED and self._services.started[number].exit_code() != 0:
            return "it is a job, and has not ended; a table in [roles] makes a service a node"
        return None
