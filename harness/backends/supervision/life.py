"""What the rules of the start know about a container.  Real and simulated containers both tell it."""

from __future__ import annotations

from typing import Protocol

from harness.backends.supervision.exits import Restarted
from harness.support.errors import NotReady


class Started(Protocol):
    """What `StartOrder` needs of a container or a node."""

    start_awaits: str | None
    """What must end before the container counts as started, such as "pre_start[0]"."""
    start_failure: str | None
    """One line if that has failed."""

    def exit_code(self) -> int | None:
        """Return None unless it has ended for good."""

    def log_tail(self) -> list[str]: ...
    def failed_start(self, name: str, code: int) -> NotReady: ...


class Watch(Protocol):
    """What `StartOrder` needs of a health check."""

    @property
    def has_ever_passed(self) -> bool: ...
    @property
    def is_unhealthy(self) -> bool: ...
    def problem(self) -> str | None: ...
    def is_starting(self, now: float) -> bool:
        """Whether the check gives the container more time than `start_s`."""


class Life(Started, Restarted, Protocol):
    """A container from a start by the harness until its kill.  Its restart policy may start it again meanwhile.

    Times are seconds of the backend's monotonic clock.
    """

    started_at: float
    """When it was last started, also by its policy."""

    def is_running(self) -> bool:
        """Whether it runs, and no fault has paused it."""
