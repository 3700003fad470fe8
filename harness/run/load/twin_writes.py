"""Diverts some of the clients' writes to the nodes that have a twin.

The fault `twins` runs a second instance of a node, the *twin*, with the same identity and keys.  If each instance gets
different writes, the two make conflicting statements under one name, as a Byzantine node would.  So while the fault is
active, the clients ask `TwinWrites.divert` where each write should go.

The answer of a Byzantine node proves nothing, so a diverted write always has the outcome `info` (unknown).  Reads are
never diverted.
"""

from __future__ import annotations

from collections.abc import Iterable

from faults.fault import Proof
from faults.streams import stream

DIVERTED_SHARE = 0.3
"""The share of the writes that are diverted, once each instance has had its first."""


class TwinWrites:
    """Chooses the writes to divert, and counts how many each instance gets.

    In a cluster of `size` nodes, instance n is node n itself, and instance `size` + n is its twin.
    """

    def __init__(self, size: int, seed: int) -> None:
        self._size = size
        self._seed = seed
        self._write_counts: dict[int, int] = {}

    def begin(self, nodes: Iterable[int]) -> None:
        """Start to divert writes to both instances of each of `nodes`."""
        self._write_counts = {instance: 0 for node in nodes for instance in (node, self._size + node)}

    def divert(self, write: int) -> tuple[int, int] | None:
        """Return (node, instance) for the write with the id `write`, or None if it goes where the plan says.

        Each instance first gets one write.  After that, a random stream of the write's own decides, so that the
        shrinker can delete one write without moving the others.
        """
        if not self._write_counts:
            return None
        instance = min(self._write_counts, key=self._write_counts.__getitem__)
        if self._write_counts[instance] > 0:  # even the instance with the fewest writes has had one
            random = stream(self._seed, "twins", write)
            if random.random() >= DIVERTED_SHARE:
                return None
            instance = random.choice([*self._write_counts])
        self._write_counts[instance] += 1
        return instance % self._size, instance

    def end(self) -> Proof:
        """Stop diverting.  Return the lowest count of any instance, as proof that the fault had an effect."""
        counts, self._write_counts = self._write_counts, {}
        return {"writes_each": min(counts.values(), default=0)}
