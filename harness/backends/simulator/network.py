"""The simulated links.  Each directed pair of nodes has a link policy with its own random stream.

Our UDP relay uses the same policy (`faults.link`) for datagrams; the simulator uses it for frames.  A frame comes
through an authenticated channel, so the fault `corrupt` is only for datagrams.  `replay` and `alter` act inside the
channel, as a Byzantine sender would.

A link gets its policy when it is first needed.  A fault on blocks of links makes no policies: most links of a large
cluster carry no frame while it is in force.  A policy that is made during that time gets the fault then.
"""

from __future__ import annotations

from collections.abc import Callable, Collection

from faults.blocks import LinkBlocks
from faults.kinds.cut import Cut
from faults.kinds.link import Link
from faults.link import LinkPolicy
from faults.middlebox.box import Middlebox, Tell
from faults.middlebox.tcp import Kind
from harness.plan.network import ordinary_link
from harness.plan.plan import PlannedCluster

Edge = tuple[int, int]


def span(kind: Kind, data: bytes) -> int:
    """The simulated TCP numbers segments, and not bytes."""
    return 0 if kind in ("ack", "reset") else 1


class SimulatedNetwork:
    """All links of a cluster, and the faults on them."""

    def __init__(
        self,
        cluster: PlannedCluster,
        *,
        seed: int,
        frame_limit: int | None = None,
        tell: Tell = lambda *event: None,
        now: Callable[[], int] = lambda: 0,
    ) -> None:
        self.middlebox = Middlebox(span, tell, now)
        self.frame_limit = frame_limit
        self.few_links = False  # True changes the random numbers, and so the traces
        self.measured = self.too_large = self.largest = 0
        self._cluster = cluster
        self._seed = seed
        self.links: dict[int, LinkPolicy] = {}  # by source * nodes + target
        self._nodes = cluster.nodes
        self._ordinary: dict[tuple[str, str], Link] = {}  # by the regions of source and target
        self._on_blocks: dict[str, Cut | Link] = {}  # the faults in force whose links are blocks, the oldest first

    def drops(self, size: int) -> bool:
        """Count a frame under `frame_limit`, and return whether it is too large."""
        if self.frame_limit is None:
            return False
        self.measured += 1
        self.largest = max(self.largest, size)
        self.too_large += size > self.frame_limit
        return size > self.frame_limit

    def send(self, now: int, source: int, target: int, frame: bytes) -> list[tuple[int, bytes]]:
        """Put a frame on a link.  Return the time and the bytes of each arrival."""
        if self.frame_limit is not None and self.drops(len(frame)):
            return []
        link = self.link(source, target)
        fate = link.decide(now, len(frame))
        arrivals = [(fate[0].at, frame)] if len(fate) == 1 else [(delivery.at, frame) for delivery in fate]
        return link.tamper(now, arrivals) if link.tampers else arrivals

    def apply(self, name: str, fault: Cut | Link) -> None:
        """Start the fault with the id `name` on its links."""
        if isinstance(fault.links, LinkBlocks):
            self._on_blocks[name] = fault
        for link in self._policies(fault):
            link.apply(name, fault)

    def lift(self, name: str, fault: Cut | Link) -> dict[str, int]:
        """End a fault on its links.  Return how often it had each kind of effect."""
        total: dict[str, int] = {}
        for link in self._policies(fault):
            for kind, times in link.forget(name).items():
                total[kind] = total.get(kind, 0) + times
        self._on_blocks.pop(name, None)
        return total

    def used(self, links: Collection[Edge]) -> list[Edge]:
        """Return those of the links that may have carried a frame, in the order of `links`."""
        if not isinstance(links, LinkBlocks):
            return list(links)
        edges = (divmod(key, self._nodes) for key in sorted(self.links))
        return [edge for edge in edges if edge in links]

    def reached_from(self, source: int) -> list[int]:
        """Return the nodes to which a frame of `source` has gone."""
        links = ((target, self.links.get(source * self._nodes + target)) for target in range(self._nodes))
        return [target for target, link in links if link is not None and link.has_delivered]

    def _policies(self, fault: Cut | Link) -> list[LinkPolicy]:
        return [self.link(source, target) for source, target in self.used(fault.links)]

    def link(self, source: int, target: int) -> LinkPolicy:
        """Return the policy of one directed link.  The policy decides when, and how often, a frame arrives."""
        key = source * self._nodes + target
        link = self.links.get(key)
        if link is None:
            regions = (self._cluster.regions[source], self._cluster.regions[target])
            base = self._ordinary.get(regions)
            if base is None:
                base = self._ordinary[regions] = ordinary_link(self._cluster, source, target)
            link = self.links[key] = LinkPolicy(source, target, seed=self._seed, base=base, few=self.few_links)
            for name, fault in self._on_blocks.items():
                if (source, target) in fault.links:
                    link.apply(name, fault)
        return link
