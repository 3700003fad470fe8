"""Decides when a project's service is ready.  It reads no clock.

The load waits for each node's health check, also if no service depends on it.  But Compose starts a project even if
such a check never passes.  So that wait only has an end, and never fails.  If the node's client has got an answer,
the service is up, and its first check need not wait for the interval.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from harness.backends.containers.compose.health_watch import PATIENCE_S_MAX, HealthWatch
from harness.backends.supervision.exits import Exit, Exits
from harness.backends.supervision.life import Life
from harness.subjects.adapter.recipe import Recipe
from harness.subjects.compose.project import Container


class Readiness(Exits):
    """`watches` has one for each container with a health check.  `warn` gets a node, and a line for the user."""

    def __init__(
        self,
        members: Sequence[Container],
        watches: Mapping[int, HealthWatch],
        *,
        start_s: float,
        warn: Callable[[int, str], None],
    ) -> None:
        super().__init__()
        self._members, self._watches, self._start_s, self._warn = members, watches, start_s, warn
        self._load_waits_until: dict[int, float] = {}
        self._unawaited: set[int] = set()
        """The nodes whose health checks did not pass at the start, and so say nothing about them."""
        self._asked_after_heal: set[int] = set()

    def why_load_waits(self, node: int, life: Life, now: float, *, has_answered: bool) -> str | None:
        """It waits while a check is due within `start_s`, or within its start period.  Raises NotReady at an exit."""
        watch = self._watches.get(node)
        if watch is None or node in self._unawaited:
            return None
        if has_answered:
            watch.hurry()
        longest_s = max(self._start_s, min(watch.check.start_period_s, PATIENCE_S_MAX))
        until = self._load_waits_until.setdefault(node, now + longest_s)
        problem = watch.health.problem()
        if problem is None:
            return None
        if (code := life.exit_code()) is not None:
            raise life.failed_start(f"node {node}", code).after_exit_of(node)
        keeps_ending = life.restarts and now > until
        if watch.due_at > until or watch.health.cannot_run or keeps_ending:
            self._unawaited.add(node)
            service = self._members[node].service
            self._warn(node, f"the load does not wait longer for {service} to become healthy: {problem}")
            return None
        return problem

    def may_need_longer(self, node: int, now: float) -> bool:
        """Whether the node's health check gives it more time to start than `start_s`."""
        return node in self._watches and self._watches[node].is_starting(now)

    def why_not_healthy(self, node: int, *, has_answered: bool) -> str | None:
        """After the start, a node is ready only if its check has passed too."""
        if not self.is_up or node not in self._watches or node in self._unawaited:
            return None
        if has_answered:
            self._watches[node].hurry()
        return self._watches[node].health.problem()

    def forget_old_pass(self, node: int) -> None:
        """A node is first asked after the heal.  A health check from before that says nothing about its recovery."""
        if node in self._watches and node not in self._asked_after_heal:
            self._asked_after_heal.add(node)
            self._watches[node].forget_pass()

    def note_exit(self, node: int, exit: Exit, *, has_client: bool) -> dict[str, Any]:
        was_healthy = node in self._watches and self._watches[node].has_ever_passed
        return super().note_exit(node, exit, has_client=has_client or was_healthy)


def has_client(recipe: Recipe, *, takes_load: bool, has_own_adapter: bool) -> bool:
    """The subject's client is written for the services that take the load.  Another role may name its own."""
    if takes_load:
        return recipe.has_client(needed=True)
    return has_own_adapter and recipe.has_client(needed=False)


def unknown_job(service: str) -> str:
    """Return the message for a node that has ended with exit code 0 before it was ready."""
    remedy = f'if it shall run only once, put jobs = ["{service}"] into the subject\'s file'
    return f"{service} ended while starting (exit 0); {remedy}"
