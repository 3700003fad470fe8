"""Docker's rules for a health check: what runs, when it is due, and when the container counts as unhealthy.

Projects rely on these times.  `pg_isready` also passes on the temporary server with which PostgreSQL's image prepares
its database, and only the wait before the first check keeps a migration away from that server.

    first check    one interval after the container's start
    next check     one interval after the end of the previous one
    start period   in it, the interval is `start_interval`, and failures do not count
    unhealthy      after `retries` failures that count.  The checks go on, and a pass still makes it healthy

Each setting is the service's, or else that of its image's HEALTHCHECK, or else Docker's default.  Zero means unset.
The source is daemon/health.go of Moby.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import NamedTuple

from checkers.words import clip
from harness.backends.containers.compose.definitions import literal
from harness.backends.containers.container import Executed
from harness.subjects.compose.project import Spec

INTERVAL_S, TIMEOUT_S, START_INTERVAL_S, RETRIES = 30.0, 30.0, 5.0, 3
HAS_START_INTERVAL = (1, 46)
"""The API of Docker 27.  An older engine keeps `interval` in the start period, unless `start_interval` is set."""
NO_SUCH_PROGRAM = (126, 127)
"""The exit codes for a command that cannot be run."""

_UNITS_S = {"h": 3600.0, "m": 60.0, "s": 1.0, "ms": 1e-3, "us": 1e-6, "µs": 1e-6, "ns": 1e-9}
_PART_OF_DURATION = re.compile(r"([\d.]+)([a-zµ]+)")


class HealthCheck(NamedTuple):
    command: list[str]
    interval_s: float = INTERVAL_S
    timeout_s: float = TIMEOUT_S
    start_period_s: float = 0.0
    start_interval_s: float = START_INTERVAL_S
    retries: int = RETRIES


def health_check(spec: Spec, image: Spec, *, api_version: str) -> HealthCheck | None:
    """Return the check of a service, if it has one.  `image` is its image's configuration."""
    own, inherited = spec.get("healthcheck", {}), image.get("Healthcheck") or {}
    test = [literal(word) for word in own.get("test", ())] or inherited.get("Test")
    form, *command = test or ["NONE"]
    if own.get("disable") or form not in ("CMD", "CMD-SHELL") or not command:
        return None
    if form == "CMD-SHELL":
        command = [*(image.get("Shell") or ("/bin/sh", "-c")), *command]

    def seconds(key: str, key_of_image: str) -> float:
        return seconds_of(own.get(key, "")) or inherited.get(key_of_image, 0) / 1e9

    interval_s = seconds("interval", "Interval") or INTERVAL_S
    is_new_engine = tuple(map(int, api_version.split("."))) >= HAS_START_INTERVAL
    usual_start_interval_s = START_INTERVAL_S if is_new_engine else interval_s
    return HealthCheck(
        command,
        interval_s=interval_s,
        timeout_s=seconds("timeout", "Timeout") or TIMEOUT_S,
        start_period_s=seconds("start_period", "StartPeriod"),
        start_interval_s=seconds("start_interval", "StartInterval") or usual_start_interval_s,
        retries=own.get("retries") or inherited.get("Retries") or RETRIES,
    )


def seconds_of(duration: str) -> float:
    """Read a duration as Compose prints it, such as "1m30s"."""
    return sum(float(number) * _UNITS_S[unit] for number, unit in _PART_OF_DURATION.findall(duration))


@dataclass
class Health:
    """What the check has shown since one start of its container.  Times are seconds of the monotonic clock."""

    check: HealthCheck
    started_at: float
    last: Executed | None = None
    last_ended_at: float | None = None
    failures: int = 0

    @property
    def due_at(self) -> float:
        since = self.started_at if self.last_ended_at is None else self.last_ended_at
        if self._is_in_start_period(since):
            return since + self.check.start_interval_s
        return since + self.check.interval_s

    def record(self, executed: Executed, *, begun_at: float, ended_at: float) -> None:
        self.last, self.last_ended_at = executed, ended_at
        if executed.code == 0:
            self.failures = 0
        elif not self._is_in_start_period(begun_at):
            self.failures += 1

    def _is_in_start_period(self, moment: float) -> bool:
        return moment - self.started_at < self.check.start_period_s

    @property
    def has_passed(self) -> bool:
        return self.last is not None and self.last.code == 0

    @property
    def is_unhealthy(self) -> bool:
        return self.failures >= self.check.retries

    @property
    def cannot_run(self) -> bool:
        return self.last is not None and self.last.code in NO_SUCH_PROGRAM

    def problem(self) -> str | None:
        """Return one line, unless the last check has passed."""
        if self.last is None:
            return "its health check has not run yet"
        if self.has_passed:
            return None
        how = f"ended with exit {self.last.code}"
        if self.last.code is None:
            how = f"has not ended within {self.check.timeout_s:g} s"
        return f"its health check {how}: {clip(' '.join(self.last.output.split()), 200) or 'it said nothing'}"
