"""Lag: one node is cut off or down while the others get many writes, so that it needs a snapshot to catch up.

The writes are operations of the plan (`harness.plan.lag_writes`).  `harness.run.faults.lag` keeps the node away, and
says whether it got a snapshot.  The fault took effect if the node was away.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random
from typing import Annotated, Literal

from msgspec import Meta

from faults.capability import Capability
from faults.kinds.kind import FaultError, NodesFault, NodesSpec, Wiring, require
from faults.words import phrase

Way = Literal["partition", "kill"]
Writes = Annotated[int, Meta(ge=0, le=100_000)]
Tail = Annotated[int, Meta(ge=0, le=1000)]

LAG = Capability("lag", shown="lag", role_word="lag", needs=())


class Lag(NodesFault, frozen=True, tag="lag"):
    """The other nodes get about `writes` writes.  The node itself gets `tail` writes just after it is cut off.

    A leader appends these to its log, and can never commit them.
    """

    by: Way = "partition"
    writes: Writes = 0
    tail: Tail = 0

    rows = (LAG,)

    def __post_init__(self) -> None:
        super().__post_init__()
        require(len(self.nodes) == 1, "nodes: exactly one; let several faults overlap")

    def needs(self) -> list[str]:
        return ["lag", "cut" if self.by == "partition" else "kill-keep"]

    def wiring(self) -> Wiring | None:
        return "relayed" if self.by == "partition" else None

    def describe(self, where: str) -> str:
        how = "cut off" if self.by == "partition" else "down"
        return phrase(where, f"lags, {how}")


class LagSpec(NodesSpec, frozen=True, tag="lag"):
    by: Way = "partition"
    writes: Writes = 100
    tail: Tail = 0

    def check_timing(self, load_s: float) -> None:
        self.refuse("its writes are planned for a time, so it needs start_s", "after")

    def draw(self, regions: Sequence[str], random: Random) -> tuple[Lag, str]:
        if len(regions) < 2:
            raise FaultError("", "needs two nodes or more")
        nodes, where = self.draw_nodes(len(regions), random)
        if self.tail and self.by == "kill":
            raise FaultError("tail", 'needs by = "partition": a dead node takes no writes')
        if self.tail and self.leader and nodes != (0,):
            raise FaultError("tail", "is for the leader: a follower appends nothing while it is cut off")
        fault = Lag(nodes=nodes, by=self.by, writes=self.writes, tail=self.tail)
        return fault, fault.describe(where)
