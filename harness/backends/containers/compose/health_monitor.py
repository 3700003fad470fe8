"""Runs the health check of one real container when it is due.  The engine's own checks are switched off.

A check that exceeds its `timeout` fails.  Unlike in Docker, it is not killed.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from harness.backends.containers.compose.health_check import HealthCheck
from harness.backends.containers.compose.health_watch import HealthWatch
from harness.backends.containers.compose.real_life import RealLife
from harness.backends.containers.container import Executed
from harness.support.errors import HostError

LOOK_EVERY_S = 0.05
EXEC_S = 0.5
"""As in Docker, the time that the engine needs to start the check is no part of its time-out."""


class HealthMonitor(HealthWatch):
    """Call `start`, and `stop` in any case."""

    def __init__(self, check: HealthCheck, latest: Callable[[], RealLife | None], *, start_s: float) -> None:
        super().__init__(check, latest, start_s=start_s)
        self._latest_process = latest
        self._thread = ThreadPoolExecutor(1)  # a check that hangs must not hold up the threads in which faults run
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        self._task = asyncio.create_task(self._watch())

    async def _watch(self) -> None:
        while True:
            await asyncio.sleep(LOOK_EVERY_S)
            process, health, begun_at = self._latest_process(), self.health, time.monotonic()
            if process is None or not self.is_due(begun_at):
                continue
            executed = await asyncio.get_running_loop().run_in_executor(self._thread, self._execute, process)
            self.record(health, executed, begun_at=begun_at, ended_at=time.monotonic())

    def _execute(self, process: RealLife) -> Executed:
        try:
            return process.containers[0].execute(self.check.command, timeout_s=self.check.timeout_s + EXEC_S)
        except HostError as error:  # a fault may hit the container at this moment
            return Executed(None, str(error))

    async def stop(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])
        self._thread.shutdown(wait=False)
