"""Decides when the health check of one container runs.  It reads no clock, and runs nothing.

A container is checked after each start until a check passes.  Further checks would go on under the load, and take
processor time from the nodes.  It is checked even if nothing waits for the result, because some checks also set their
service up.
"""

from __future__ import annotations

from collections.abc import Callable

from harness.backends.containers.compose.health_check import Health, HealthCheck
from harness.backends.containers.container import Executed
from harness.backends.supervision.life import Life

INTERVAL_S_MAX = 120.0
"""Each run starts the project anew.  So a longer interval is cut to this, or to `start_s` if that is longer."""
PATIENCE_S_MAX = 600.0
"""No start period and no number of retries makes a start wait longer."""


class HealthWatch:
    """`latest` returns the container's latest start by the harness, if any."""

    def __init__(self, check: HealthCheck, latest: Callable[[], Life | None], *, start_s: float) -> None:
        longest_s = max(start_s, INTERVAL_S_MAX)
        self.check = check._replace(
            interval_s=min(check.interval_s, longest_s),
            start_interval_s=min(check.start_interval_s, longest_s),
            timeout_s=min(check.timeout_s, longest_s),
        )
        self.has_ever_passed = False
        self._latest = latest
        self._health = Health(self.check, started_at=0.0)
        self._hurried: Health | None = None

    @property
    def health(self) -> Health:
        """As in Docker, it begins anew with each start, also with one by a restart policy."""
        life = self._latest()
        if life is not None and life.started_at != self._health.started_at:
            self._health = Health(self.check, life.started_at)
        return self._health

    @property
    def is_unhealthy(self) -> bool:
        return self.health.is_unhealthy

    def problem(self) -> str | None:
        return self.health.problem()

    @property
    def due_at(self) -> float:
        health = self.health
        if health is self._hurried and health.last_ended_at is None:
            return health.started_at
        return health.due_at

    def is_due(self, now: float) -> bool:
        life = self._latest()
        return life is not None and life.is_running() and not self.health.has_passed and now >= self.due_at

    def record(self, health: Health, executed: Executed, *, begun_at: float, ended_at: float) -> None:
        """`health` is that of the start in which the check began."""
        health.record(executed, begun_at=begun_at, ended_at=ended_at)
        self.has_ever_passed |= health.has_passed

    def hurry(self) -> None:
        """Make the first check of this start now, unless it was made.  Call this only if the service is up."""
        self._hurried = self.health

    def forget_pass(self) -> None:
        """Check again, at the usual interval, until a further check passes."""
        if self.health.has_passed:
            self.health.last = None

    def is_starting(self, now: float) -> bool:
        """Whether Compose would still wait: the container is neither healthy nor unhealthy, and has not ended."""
        life, health = self._latest(), self.health
        if life is None or life.restarts or health.has_passed or health.is_unhealthy:
            return False
        return now - health.started_at < PATIENCE_S_MAX
