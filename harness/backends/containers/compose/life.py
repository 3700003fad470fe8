"""What the rules of a project know about a container.  Real and simulated containers both tell it."""

from __future__ import annotations

from typing import Protocol

from harness.support.errors import NotReady


class Life(Protocol):
    """A container from a start by the harness until its kill.  Its restart policy may start it again meanwhile.

    Times are seconds of the backend's monotonic clock.
    """

    started_at: float
    """When it was last started, also by its policy."""
    restarts: int
    start_awaits: str | None
    """What must end before the container counts as started, such as "pre_start[0]"."""
    start_failure: str | None
    """One line if that has failed."""

    def exit_code(self) -> int | None:
        """Return None unless it has ended for good."""

    def is_running(self) -> bool:
        """Whether it runs, and no fault has paused it."""

    def up_for_s(self) -> float:
        """Return how long it has run without an exit, or 0 between two starts."""

    def log_tail(self) -> list[str]: ...
    def failed_start(self, name: str, code: int) -> NotReady: ...
