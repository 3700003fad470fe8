"""Asks several nodes the same question at once, for the harness's own clients."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from checkers import client_errors
from harness.backends.backend import Answer, Backend, Op


class Survey:
    """Sends `ask` to the nodes.  `done` gets an answer for each node: "info" if the node was too late.

    `answered_late` is called if such a node succeeds after all.
    """

    def __init__(
        self,
        backend: Backend,
        nodes: Sequence[int],
        ask: Op,
        *,
        timeout_ns: int,
        started: Callable[[int], None],
        answered: Callable[[int, Answer], None],
        done: Callable[[dict[int, Answer]], None],
        answered_late: Callable[[], None] = lambda: None,
    ) -> None:
        self._answered_late = answered_late
        self._answers: dict[int, Answer] = {}
        self._missing = len(nodes)
        self._answered = answered
        self._done = done
        for node in nodes:
            started(node)
            backend.invoke(node, ask, lambda answer, node=node: self._take(node, answer))  # type: ignore[misc]
        backend.call_at(backend.now() + timeout_ns, lambda: self._give_up(nodes))

    def _take(self, node: int, answer: Answer) -> None:
        if node in self._answers or not self._missing:
            if answer.outcome == "ok":
                self._answered_late()
            return
        self._answers[node] = answer
        self._answered(node, answer)
        self._missing -= 1
        if not self._missing:
            self._done(self._answers)

    def _give_up(self, nodes: Sequence[int]) -> None:
        for node in nodes:
            self._take(node, Answer("info", error=client_errors.TIME_OUT))
