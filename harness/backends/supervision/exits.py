"""Says what the exits under a restart policy mean.  It reads no clock.

Such an exit becomes the event "exited", and `checkers.service.crashes` judges it.  Many programs end until their
database is up, so an exit before the node is ready is marked as part of its start.  A node without a health check and
without a client shows no readiness; it counts as ready when it has run for STEADY_S.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any, NamedTuple, Protocol

STEADY_S = 3.0
"""A node that has run for so long has come up."""
STEADY_S_MAX = 20.0
"""The limit for a node whose last start by its policy has lasted longer than STEADY_S, and then failed too."""
LAST_TRIES = 5
"""A node stays down if it ends so often after the run, and never comes up."""
BETWEEN_STARTS = "it has ended, and its restart policy starts it again"


class Exit(NamedTuple):
    """An end of a node after which its policy restarts it."""

    reason: str
    after_s: float
    """How long the node had run."""


OnRestart = Callable[[Exit], None]


class Restarted(Protocol):
    """A node from a start by the harness until its kill.  Its restart policy may start it again meanwhile."""

    restarts: int

    def exit_code(self) -> int | None:
        """Return None unless it has ended for good."""

    def up_for_s(self) -> float:
        """Return how long it has run without an exit, or 0 between two starts."""


class Exits:
    """The exits of one cluster."""

    def __init__(self) -> None:
        self.is_up = False
        """Whether the start is over."""
        self.last_exits: dict[int, Exit] = {}
        self._came_up: set[int] = set()

    def note_exit(self, node: int, exit: Exit, *, has_client: bool) -> dict[str, Any]:
        """Return the data of the event.  `has_client` says whether the start waits for an answer of the node."""
        if has_client or exit.after_s >= STEADY_S:
            self._came_up.add(node)
        self.last_exits[node] = exit
        return {"error": exit.reason, "starting": not self.is_up or node not in self._came_up}

    def with_last_exit(self, node: int, problem: str) -> str:
        """Add to a reason why the node is not ready that it has ended, if it has."""
        if node not in self.last_exits:
            return problem
        return f"{problem}; it last ended with {self.last_exits[node].reason}"


class LastLook:
    """A run may end between two exits of a node.  So the harness waits to see whether each such node comes up.

    It does so only if no node is dead or paused, because a node may well keep ending while another one is down.
    `lives` has the nodes of `exits.last_exits`.
    """

    def __init__(self, exits: Exits, lives: Mapping[int, Restarted], now: float) -> None:
        self._exits, self._lives, self._began_at = exits, dict(lives), now
        self._restarts_before = {node: life.restarts for node, life in lives.items()}

    @property
    def is_over(self) -> bool:
        return not self._lives

    def look(self, now: float) -> Iterator[tuple[int, dict[str, Any]]]:
        """Yield each node that has now turned out to stay down, with the data of its event."""
        for node, life in list(self._lives.items()):
            steady_s = self._steady_s(node)
            is_late = now >= self._began_at + 2 * LAST_TRIES * steady_s
            if not life.restarts or life.up_for_s() >= steady_s or is_late:
                del self._lives[node]
            elif life.restarts - self._restarts_before[node] >= LAST_TRIES or life.exit_code() is not None:
                del self._lives[node]
                yield node, {"error": self._exits.last_exits[node].reason}

    def _steady_s(self, node: int) -> float:
        """A program that starts slowly also fails slowly.  So a node must clearly outlast its last failed restart."""
        if self._lives[node].restarts < 2:
            return STEADY_S
        return min(max(STEADY_S, 1.5 * self._exits.last_exits[node].after_s), STEADY_S_MAX)
