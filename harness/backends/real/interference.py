"""Tracks the network faults in force, to tell how they interfere with each other on a TCP link.

`link_proof.ObservedProof` must show that one particular fault had an effect, and overlapping faults get in its way.
For example, added latency cannot be observed on a link that is also partitioned, and two latency faults add up.

The handlers keep `Interference.in_force` up to date.  Each query takes the fault that is being observed, and answers
for all the others.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from faults.kinds.cut import Cut
from faults.kinds.disconnect import Disconnect
from faults.kinds.kind import LinksFault
from faults.kinds.link import Link

Edge = tuple[int, int]
"""A directed link: (source node, target node)."""


class Interference:
    """The network faults of one run.  `is_stopped` tells whether a node is dead, paused or still starting."""

    def __init__(self, is_stopped: Callable[[int], bool]) -> None:
        self.is_stopped = is_stopped
        self.in_force: dict[str, Cut | Link | Disconnect] = {}
        """The network faults that are in force now, by id."""
        self.baseline_round_trips_ns: dict[Edge, int] = {}
        """The shortest round trip of each link before a fault.  The latest one might still include an earlier fault."""

    def _other_faults(self, fault: LinksFault, link: Edge) -> Iterator[Cut | Link]:
        """Yield the partitions and link faults on this link, except `fault`."""
        for other in self.in_force.values():
            if other is not fault and not isinstance(other, Disconnect) and link in other.links:
                yield other

    def _has_absent_end(self, link: Edge) -> bool:
        """Return whether a node at either end of the link is stopped or disconnected."""
        offline = {node for other in self.in_force.values() if isinstance(other, Disconnect) for node in other.nodes}
        return any(self.is_stopped(node) or node in offline for node in link)

    def blocks(self, fault: LinksFault, link: Edge) -> bool:
        """Return whether a fault other than `fault` stops all traffic on the link."""
        return self._has_absent_end(link) or any(isinstance(other, Cut) for other in self._other_faults(fault, link))

    def hides(self, fault: LinksFault, link: Edge) -> bool:
        """Return whether other faults make it impossible to observe `fault` on the link now.

        One partition does not hide another.  A silent link is evidence for both, as in the simulator.
        """
        return self._has_absent_end(link) if isinstance(fault, Cut) else self.blocks(fault, link)

    def latency_ns(self, fault: LinksFault, link: Edge) -> int:
        """Return the latency that faults other than `fault` add to the link."""
        return int(sum(other.latency_ms for other in self._other_faults(fault, link) if isinstance(other, Link)) * 1e6)
