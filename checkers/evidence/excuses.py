"""Excuses: a fault can excuse a node, because the node is no member any more, or its files are damaged.

The event "excused" begins an excuse, and "expected" ends it.  Both name their fault, so that excuses can overlap.  The
exit of an excused node is no crash.  A node that stays excused is no core node: it need not converge, answer the final
reads or recover.  All that the node has answered is judged as usual.
"""

from __future__ import annotations

from collections.abc import Iterable

from checkers.history import NodeEvent

EXCUSED, EXPECTED = "excused", "expected"


class Excuses:
    """The excuses in force after the events that `take` has got."""

    def __init__(self) -> None:
        self._faults: dict[int, set[str]] = {}

    def take(self, event: NodeEvent) -> None:
        if event.name == EXCUSED:
            self._faults.setdefault(event.node, set()).add(str(event.data.get("fault")))
        elif event.name == EXPECTED:
            self._faults.get(event.node, set()).discard(str(event.data.get("fault")))

    def __contains__(self, node: int) -> bool:
        return bool(self._faults.get(node))

    def core(self, planned: Iterable[int]) -> list[int]:
        """The nodes of `planned` without an excuse.  If each has one, none counts: an empty core would pass any run."""
        nodes = list(planned)
        return [node for node in nodes if node not in self] or nodes
