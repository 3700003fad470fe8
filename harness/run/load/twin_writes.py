"""Sends some of the clients' writes to both instances of the nodes that have twins.

Such a write always has the outcome `info`.  Clients read only from correct nodes.
"""

from __future__ import annotations

from collections.abc import Iterable

from faults.fault import Proof
from faults.streams import stream

SHARE = 0.3


class TwinWrites:
    """In a cluster of `size` nodes, instance n is node n, and instance `size` + n is its twin."""

    def __init__(self, size: int, seed: int) -> None:
        self._size = size
        self._seed = seed
        self._sent: dict[int, int] = {}

    def begin(self, nodes: Iterable[int]) -> None:
        self._sent = {instance: 0 for node in nodes for instance in (node, self._size + node)}

    def divert(self, write: int) -> tuple[int, int] | None:
        """Return the node and the instance that get the write with this id, or None if it goes where the plan says.

        Each instance first gets one write.  Then the id decides, so that shrinking does not move the other writes.
        """
        if not self._sent:
            return None
        instance = min(self._sent, key=self._sent.__getitem__)
        if self._sent[instance]:
            random = stream(self._seed, "twins", write)
            if random.random() >= SHARE:
                return None
            instance = random.choice([*self._sent])
        self._sent[instance] += 1
        return instance % self._size, instance

    def end(self) -> Proof:
        """Divert no more writes.  Return the least number that an instance got."""
        sent, self._sent = self._sent, {}
        return {"writes_each": min(sent.values(), default=0)}
