"""Decides when each container of a project starts: as soon as what it `depends_on` is there.  It reads no clock.

`role_start.py` presents the nodes of roles as such containers.

A container counts as started when its program runs, and its `pre_start` and `post_start` have ended.

A wait lasts `start_s`.  That for a health check goes on while Compose would wait, which is until the container is
unhealthy.  Unlike Compose, it does not fail before `start_s`, because our other clusters may slow the container down.

The start includes the end of each job, even if no service waits for it.  A fault could otherwise break a migration.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from harness.backends.supervision.life import Started, Watch
from harness.subjects.compose.project import Container
from harness.subjects.roles import COMPLETED, HEALTHY, STARTED
from harness.support.errors import NotReady

PRE_START, POST_START = "pre_start", "post_start"
HOOKS_S = 120.0
"""The hooks of a container's start may together take so long, or `start_s` if that is longer."""


@dataclass
class _Wait:
    """For the container with this `number`.  It has no end until that container is started."""

    number: int
    condition: str
    required: bool
    until: float | None = None


class StartOrder:
    """Containers are known by their place in `members`.  `watches` has one for each with a health check.

    A backend asks again and again.  Each question returns what is still awaited, or raises NotReady.
    """

    def __init__(self, members: Sequence[Container], watches: Mapping[int, Watch], start_s: float) -> None:
        self._members, self._watches, self._start_s = members, watches, start_s
        self._started: dict[int, Started] = {}
        self._hooks_until: dict[int, float] = {}
        self._before_start = [self._dependencies_of(member) for member in members]
        self._after_start = [self._own_end(number) for number in range(len(members))]

    def _dependencies_of(self, member: Container) -> list[_Wait]:
        waits = [
            _Wait(number, dependency["condition"], dependency.get("required", True))
            for service, dependency in member.spec.get("depends_on", {}).items()
            for number, other in enumerate(self._members)
            if other.service == service
        ]
        if member.copy > 1 and PRE_START in member.spec:  # the first copy runs the steps
            first = [other.service for other in self._members].index(member.service)
            waits.append(_Wait(first, STARTED, required=True))
        return waits

    def _own_end(self, number: int) -> list[_Wait]:
        if self._members[number].role:  # only a job has none
            return []
        waits = [wait for own in self._before_start for wait in own if wait.number == number]
        is_optional = bool(waits) and not any(wait.required for wait in waits)
        return [_Wait(number, COMPLETED, required=not is_optional)]

    def why_not_due(self, number: int, now: float) -> str | None:
        return self._first_problem(self._before_start[number], now)

    def note_start(self, number: int, life: Started) -> None:
        self._started[number] = life

    def why_not_over(self, number: int, now: float) -> str | None:
        """For a container that is started.  The start of a job is over only with its end."""
        return self._problem_of_hooks(number, now) or self._first_problem(self._after_start[number], now)

    def _problem_of_hooks(self, number: int, now: float) -> str | None:
        life, member = self._started[number], self._members[number]
        if PRE_START not in member.spec and POST_START not in member.spec:
            return None
        if life.start_failure:
            raise NotReady(f"{member.name} does not start: {life.start_failure}", life.log_tail())
        awaited = life.start_awaits
        if awaited is None:
            return None
        problem, longest_s = f"{member.name}: {awaited} has not ended", max(self._start_s, HOOKS_S)
        if now > self._hooks_until.setdefault(number, now + longest_s):
            raise NotReady(f"{problem} after {longest_s:g} s (raise start_s to wait longer)", life.log_tail())
        return problem

    def _first_problem(self, waits: list[_Wait], now: float) -> str | None:
        """A wait that is over leaves the list."""
        while waits:
            try:
                if problem := self._problem_of(waits[0], now):
                    return f"{self._members[waits[0].number].name}: {problem}"
            except NotReady:
                if waits[0].required:
                    raise
            del waits[0]
        return None

    def _problem_of(self, wait: _Wait, now: float) -> str | None:
        life, name = self._started.get(wait.number), self._members[wait.number].name
        if life is None or life.start_awaits:
            return "it has not started"
        if wait.until is None:
            wait.until = now + self._start_s
        watch = self._watches.get(wait.number) if wait.condition == HEALTHY else None
        code = life.exit_code()
        if watch is not None and not watch.has_ever_passed:
            problem = watch.problem()
        elif wait.condition == COMPLETED and code != 0:
            problem = "it is a job, and has not ended; a table in [roles] makes a service a node"
        else:
            return None
        if code is not None:
            raise life.failed_start(name, code).after_exit_of(wait.number)
        if watch is not None and watch.is_unhealthy and not wait.required:
            return None
        if now > wait.until and not (watch is not None and watch.is_starting(now)):
            what = f"{name} is not ready after {self._start_s:g} s (raise start_s to wait longer)"
            raise NotReady(f"{what}: {problem}", life.log_tail())
        return problem
