"""Tells what other faults do to a TCP link.  The proof of one fault must not depend on the effect of another."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from faults.kinds.cut import Cut
from faults.kinds.disconnect import Disconnect
from faults.kinds.kind import LinksFault
from faults.kinds.link import Link

Edge = tuple[int, int]


class Interference:
    """The network faults of one run.  `is_stopped` tells whether a node is dead, paused or still starting."""

    def __init__(self, is_stopped: Callable[[int], bool]) -> None:
        self.is_stopped = is_stopped
        self.in_force: dict[str, Cut | Link | Disconnect] = {}
        self.trips_ns: dict[Edge, int] = {}
        """The shortest round trip of each link before a fault.  The latest one may still show an earlier fault."""

    def _others(self, fault: LinksFault, link: Edge) -> Iterator[Cut | Link]:
        for other in self.in_force.values():
            if other is not fault and not isinstance(other, Disconnect) and link in other.links:
                yield other

    def _lacks_node(self, link: Edge) -> bool:
        offline = {node for other in self.in_force.values() if isinstance(other, Disconnect) for node in other.nodes}
        return any(self.is_stopped(node) or node in offline for node in link)

    def blocks(self, fault: LinksFault, link: Edge) -> bool:
        """Return whether a fault other than `fault` stops all traffic on the link."""
        return self._lacks_node(link) or any(isinstance(other, Cut) for other in self._others(fault, link))

    def hides(self, fault: LinksFault, link: Edge) -> bool:
        """Return whether `fault` cannot show on the link now.  Silence counts for all cuts, as in the simulator."""
        return self._lacks_node(link) if isinstance(fault, Cut) else self.blocks(fault, link)

    def latency_ns(self, fault: LinksFault, link: Edge) -> int:
        """Return the latency that faults other than `fault` add to the link."""
        return int(sum(other.latency_ms for other in self._others(fault, link) if isinstance(other, Link)) * 1e6)
