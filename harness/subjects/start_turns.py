"""Whose turn it is to start, if the subject's file has `start_in_turn`.  Real and simulated nodes ask alike.

A node starts when the earlier nodes of its role have joined.  Roles do not wait for each other, because the first
role may need a later one.  When all have joined once, each start is due at once.
"""

from __future__ import annotations

from collections.abc import Iterable

from faults.roles import role_of
from harness.subjects.subject import Subject


class StartTurns:
    """`present` are the nodes that start with the run."""

    def __init__(self, subject: Subject, present: Iterable[int]) -> None:
        nodes = sorted(present) if subject.start_in_turn else []
        self._roles = {node: role_of(subject.layout, node) for node in nodes}
        self._problems = dict.fromkeys(nodes, "it has not started")  # of the nodes that have yet to join

    def is_due(self, node: int) -> bool:
        if node not in self._problems:
            return True
        return not any(other < node and self._roles[other] == self._roles[node] for other in self._problems)

    def note(self, node: int, problem: str | None) -> None:
        """Note how an attempt to join has ended."""
        if problem is None:
            self._problems.pop(node, None)
        elif node in self._problems:
            self._problems[node] = problem

    @property
    def problem(self) -> str | None:
        """Why the first node that has not joined has not.  None if all have."""
        return next((f"node {node} has not joined: {problem}" for node, problem in self._problems.items()), None)
