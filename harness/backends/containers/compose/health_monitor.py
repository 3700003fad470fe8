"""Runs the health check of one container, at the times that `health_check` gives.

The engine's own checks are switched off.  They would go on under the load, and take processor time from the nodes.
The monitor checks after each start of the container until a check passes, and then rests.  It does so even if nothing
waits for the result, because some checks also set their service up.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from harness.backends.containers.compose.health_check import Health, HealthCheck
from harness.backends.containers.container import Executed
from harness.backends.containers.process import NodeContainers
from harness.support.errors import HostError

LOOK_EVERY_S = 0.05
INTERVAL_S_MAX = 120.0
"""Each run starts the project anew.  So a longer interval is cut to this, or to `start_s` if that is longer."""
PATIENCE_S_MAX = 600.0
"""No start period and no number of retries makes a start wait longer."""
EXEC_S = 0.5
"""As in Docker, the time that the engine needs to start the check is no part of its time-out."""


class HealthMonitor:
    """`latest` returns the container's latest start by the harness, if any.  Call `start`, and `stop` in any case."""

    def __init__(self, check: HealthCheck, latest: Callable[[], NodeContainers | None], *, start_s: float) -> None:
        longest_s = max(start_s, INTERVAL_S_MAX)
        self.check = check._replace(
            interval_s=min(check.interval_s, longest_s),
            start_interval_s=min(check.start_interval_s, longest_s),
            timeout_s=min(check.timeout_s, longest_s),
        )
        self.has_ever_passed = False
        self._latest = latest
        self._health = Health(self.check, started_at=time.monotonic())
        self._hurried: Health | None = None
        self._thread = ThreadPoolExecutor(1)  # a check that hangs must not hold up the threads in which faults run
        self._task: asyncio.Task[None] | None = None

    @property
    def health(self) -> Health:
        """As in Docker, it begins anew with each start, also with one by a restart policy."""
        process = self._latest()
        if process is not None and process.started_at != self._health.started_at:
            self._health = Health(self.check, process.started_at)
        return self._health

    @property
    def due_at(self) -> float:
        health = self.health
        if health is self._hurried and health.last_ended_at is None:
            return health.started_at
        return health.due_at

    def hurry(self) -> None:
        """Make the first check of this start now, unless it was made.  Call this only if the service is up."""
        self._hurried = self.health

    def forget_pass(self) -> None:
        """Check again, at the usual interval, until a further check passes."""
        if self.health.has_passed:
            self.health.last = None

    def is_starting(self) -> bool:
        """Whether Compose would still wait: the container is neither healthy nor unhealthy, and has not ended."""
        process, health = self._latest(), self.health
        if process is None or process.restarts or health.has_passed or health.is_unhealthy:
            return False
        return time.monotonic() - health.started_at < PATIENCE_S_MAX

    def start(self) -> None:
        self._task = asyncio.create_task(self._watch())

    async def _watch(self) -> None:
        while True:
            await asyncio.sleep(LOOK_EVERY_S)
            process, health, begun_at = self._latest(), self.health, time.monotonic()
            if process is None or not process.is_running() or health.has_passed or begun_at < self.due_at:
                continue
            executed = await asyncio.get_running_loop().run_in_executor(self._thread, self._execute, process)
            health.record(executed, begun_at=begun_at, ended_at=time.monotonic())
            self.has_ever_passed |= health.has_passed

    def _execute(self, process: NodeContainers) -> Executed:
        try:
            return process.containers[0].execute(self.check.command, timeout_s=self.check.timeout_s + EXEC_S)
        except HostError as error:  # a fault may hit the container at this moment
            return Executed(None, str(error))

    async def stop(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])
        self._thread.shutdown(wait=False)
