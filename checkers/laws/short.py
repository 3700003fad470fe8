"""The short runs of two replicas, all of them in order.  Most bugs show here, and in the same way each time."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from checkers.laws.mesh import Member, Mesh
from checkers.laws.offers import each_choice
from checkers.laws.search import Search

__tracebackhide__ = True  # pytest shows the script of a run, and not this module
SHORT_STEPS = 5
SHORT_RUNS_MAX = 3_000
"""The most short runs that are tried, the shortest first.  A type with many requests has more."""

SHARE_OF_TIME = 0.15
STEPS_IN_ANY_CASE = 2
"""Runs of so many steps are made although the time is over.  Without them, a test would have no evidence."""


def try_short_runs(search: Search) -> int:
    """Try the runs with up to SHORT_STEPS steps, at most SHORT_RUNS_MAX.  Returns their number."""
    done = 0
    for steps in range(1, SHORT_STEPS + 1):
        choices: list[int] | None = []
        while choices is not None and done < SHORT_RUNS_MAX:
            if steps > STEPS_IN_ANY_CASE and search.has_used(SHARE_OF_TIME):
                return done
            with search.run(2) as mesh:
                choices = _short_run(mesh, steps, choices)
            done += 1
    return done


def _short_run(mesh: Mesh, steps: int, choices: list[int]) -> list[int] | None:
    """Make a run that takes choice `choices[n]` in step n, and the first one afterwards.

    Return the choices for the next run, or None after the last one.
    """
    taken, left = [], []
    for number in range(steps):
        possible = list(_possible_steps(mesh))
        if not possible:
            break
        choice = choices[number] if number < len(choices) else 0
        choice = min(choice, len(possible) - 1)  # a type may offer other requests than in the last run
        possible[choice]()
        taken.append(choice)
        left.append(len(possible) - choice - 1)
    mesh.check()  # each earlier step was the last step of a shorter run, so shared memory would have shown there
    mesh.settle()
    while left and not left[-1]:
        left.pop()
    return [*taken[: len(left) - 1], taken[len(left) - 1] + 1] if left else None


def _possible_steps(mesh: Mesh) -> Iterator[Callable[[], Any]]:
    """Yield each step that can change something.  Before the first request, only the first replica has steps."""
    members = mesh.members if mesh.updates else mesh.members[:1]
    fresh = mesh.request_count
    for at in members:
        for choice in each_choice(mesh.offers(at, fresh), fresh):
            yield partial(mesh.do, at, choice.request, choice)
        for message in mesh.messages:
            if message.tells & ~at.known and mesh.may_hear(at, message):
                yield partial(at.hear, message)
        for other in mesh.members:
            if other.known & ~at.known and mesh.can_tell(other):
                yield partial(_hear_state, at, other)


def _hear_state(at: Member, other: Member) -> None:
    at.hear(other.tell())
