"""Decides when each node of a subject with an adapter starts for the first time.  It reads no clock.

A node starts when its turn has come (`start_in_turn`), and the roles that it `depends_on` are there.  `StartOrder`
decides the latter, as for a compose project.  A role has no health check, so the backend asks each awaited node:

    a server             its `init_commands` have ended.  Then its client's `ready` passes.  Without that method, it
                         listens on a port, and its `Client` can be made if it gets operations
    an asyncio program   its `start` has returned, and its `ready` passes

`setup` comes later, because it may need all nodes.  So `ready` is not asked if there is a `setup`, which it may need.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import NamedTuple

from harness.backends.supervision.start_order import StartOrder
from harness.subjects.adapter.adapter import JOIN
from harness.subjects.compose.project import Container
from harness.subjects.roles import HEALTHY, STARTED, Dependency, dependencies_of
from harness.subjects.start_turns import StartTurns
from harness.subjects.subject import Subject
from harness.support.errors import NotReady

NOT_LISTENING = "it listens on no port"
Has = Callable[[str], bool]
"""Whether a node's client has a method."""


class Failure(NamedTuple):
    """Why the start cannot go on.  It is about the awaited node, as in "node 0 PROBLEM"."""

    node: int
    problem: str


def is_ready_a_health_check(has: Has) -> bool:
    return has("ready") and not has("setup")


def health_method(has: Has, *, serves: bool) -> str | None:
    """Return the method of a server's client that must pass before the node is healthy."""
    if is_ready_a_health_check(has):
        return "ready"
    return JOIN if serves else None


class _Node:
    """A started node as `StartOrder` sees it: a life, and its health check.  The backend itself reports a crash."""

    start_awaits: str | None = None
    start_failure: str | None = None
    is_unhealthy = False

    def __init__(self) -> None:
        self.last_problem: str | None = "it has not been asked yet"

    @property
    def has_ever_passed(self) -> bool:
        return self.last_problem is None

    def problem(self) -> str | None:
        return self.last_problem

    def is_starting(self, now: float) -> bool:
        return False

    def exit_code(self) -> int | None:
        return None

    def log_tail(self) -> list[str]:
        return []

    def failed_start(self, name: str, code: int) -> NotReady:
        return NotReady(f"{name} ended while starting (exit {code})")


class RoleStart(StartTurns):
    """`present` are the nodes that start with the run.  `warn` gets a node, and a line for the user."""

    def __init__(self, subject: Subject, present: Iterable[int], warn: Callable[[int, str], None]) -> None:
        present = sorted(present)
        super().__init__(subject, present)
        self.failure: Failure | None = None
        self._start_s, self._warn = subject.start_s, warn
        self._needs = {name: dependencies_of(table) for name, table in subject.roles.items()}
        roles = subject.layout if any(self._needs.values()) else ()
        self._role_of = {node: role.name for role in roles for node in role.nodes if node in present}
        self._places = {node: place for place, node in enumerate(self._role_of)}
        self._nodes = {node: _Node() for node in self._role_of}
        self._unstarted = set(self._role_of)
        self._waited_until = 0.0
        members = [self._member(node, role) for node, role in self._role_of.items()]
        self._order = StartOrder(members, dict(enumerate(self._nodes.values())), subject.start_s)

    def _member(self, node: int, role: str) -> Container:
        depends_on = {
            name: {"condition": need.condition, "required": need.required} for name, need in self._needs[role].items()
        }
        return Container(f"node {node}", role, 1, role, {"depends_on": depends_on})

    def may_start(self, node: int, now: float) -> bool:
        """Ask again and again, and start the node as soon as it may.  Look at `failure` meanwhile."""
        if not self.is_due(node):
            return False
        if node not in self._unstarted:
            return True
        needs = self._needs[self._role_of[node]]
        if needs and not any(self._role_of[other] in needs for other in self._unstarted):
            self._waited_until = now
        try:
            if self._order.why_not_due(self._places[node], now):
                return False
        except NotReady:
            self._fail(node)
            return False
        self._unstarted.remove(node)
        self._order.note_start(self._places[node], self._nodes[node])
        for awaited, _ in self._unhealthy_needs(node):
            self._warn(node, f"node {awaited} {self._not_healthy(awaited, node, 'no longer waits')}")
        return True

    def _unhealthy_needs(self, node: int) -> list[tuple[int, Dependency]]:
        needs = self._needs[self._role_of[node]]
        return [
            (other, needs[role])
            for other, role in self._role_of.items()
            if role in needs and needs[role].condition == HEALTHY and not self._nodes[other].has_ever_passed
        ]

    def _fail(self, node: int) -> None:
        awaited = next(other for other, need in self._unhealthy_needs(node) if need.required)
        self.failure = self.failure or Failure(awaited, self._not_healthy(awaited, node, "cannot start"))

    def _not_healthy(self, awaited: int, node: int, consequence: str) -> str:
        problem, role = self._nodes[awaited].problem(), self._role_of[node]
        remedy = f'raise start_s, or write condition = "{STARTED}" in depends_on of [roles.{role}]'
        return f"is not healthy after {self._start_s:g} s, so {role} {consequence} ({remedy}): {problem}"

    def is_awaited(self, node: int) -> bool:
        """Whether the backend must ask if the node is healthy, and tell `note_health`."""
        if node not in self._nodes or self._nodes[node].has_ever_passed:
            return False
        waiting_roles = {self._role_of[other] for other in self._unstarted}
        needs = (self._needs[role].get(self._role_of[node]) for role in waiting_roles)
        return any(need is not None and need.condition == HEALTHY for need in needs)

    def note_health(self, node: int, problem: str | None) -> None:
        self._nodes[node].last_problem = problem

    def is_late(self, now: float) -> bool:
        """For a clock that began with the start.  The nodes have `start_s` after the last wait for another role."""
        return now > self._waited_until + self._start_s

    @property
    def problem(self) -> str | None:
        """What the start still waits for, before any `setup`."""
        if problem := super().problem:
            return problem
        return f"node {min(self._unstarted)} waits for another role" if self._unstarted else None
