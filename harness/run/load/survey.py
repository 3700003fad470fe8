"""Sends one request to several nodes at once, and collects their answers until a timeout.

The harness uses this for its own requests, such as the final reads or the question which node leads.  Nothing is
recorded here.  A caller that wants events in the history records them in its callbacks.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from checkers import client_errors
from harness.backends.backend import Answer, Backend, Op


class Survey:
    """Sends the operation `ask` to each of `nodes` as soon as it is created, and reports through callbacks.

    - `started(node)` is called just before the request to a node is sent.
    - `answered(node, answer)` is called once for each node.  After `timeout_ns`, a silent node gets an answer with the
      outcome "info", which means unknown.
    - `done(answers)` is called when each node has an answer.
    - `answered_late()` is called if a request succeeds after its timeout.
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
        self._pending_count = len(nodes)
        self._answered = answered
        self._done = done
        for node in nodes:
            started(node)
            backend.invoke(node, ask, lambda answer, node=node: self._on_answer(node, answer))  # type: ignore[misc]
        backend.call_at(backend.now() + timeout_ns, lambda: self._on_timeout(nodes))

    def _on_answer(self, node: int, answer: Answer) -> None:
        if node in self._answers or not self._pending_count:
            if answer.outcome == "ok":
                self._answered_late()
            return
        self._answers[node] = answer
        self._answered(node, answer)
        self._pending_count -= 1
        if not self._pending_count:
            self._done(self._answers)

    def _on_timeout(self, nodes: Sequence[int]) -> None:
        """Give a timeout to each node.  `_on_answer` ignores it for those that have already answered."""
        for node in nodes:
            self._on_answer(node, Answer("info", error=client_errors.TIME_OUT))
