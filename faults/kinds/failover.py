"""Failover: one node is away, and stays away after all other faults are lifted, until the other nodes serve.

`harness.run.faults.failover` keeps the node away and sends the requests, which `checkers.service.failover` judges.  The
node comes back when they have succeeded, or when the deadline has ended.  The fault took effect if the node was away.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random
from typing import Literal

from faults.kinds.cut import CUT
from faults.kinds.kill import KILL
from faults.kinds.kind import FaultError, NodesFault, NodesSpec, Wiring, require
from faults.kinds.pause import PAUSE
from faults.words import phrase

Way = Literal["kill", "partition", "pause"]
NEEDS: dict[Way, str] = {"kill": KILL.name, "partition": CUT.name, "pause": PAUSE.name}
"""The capability that each way needs."""
NODES_MIN = 3
"""Fewer nodes have no majority without one of them."""
_WORDS: dict[Way, str] = {"kill": "down", "partition": "cut off", "pause": "paused"}


class Failover(NodesFault, frozen=True, tag="failover"):
    by: Way = "kill"

    rows = ()  # it acts only through a kill, a partition or a pause

    def __post_init__(self) -> None:
        super().__post_init__()
        require(len(self.nodes) == 1, "nodes: exactly one")

    def needs(self) -> list[str]:
        return [NEEDS[self.by]]

    def wiring(self) -> Wiring | None:
        return "relayed" if self.by == "partition" else None

    def describe(self, where: str) -> str:
        return phrase(where, f"is {_WORDS[self.by]} until the others serve")


class FailoverSpec(NodesSpec, frozen=True, tag="failover"):
    by: Way = "kill"

    def check_timing(self, load_s: float) -> None:
        self.refuse("the node stays away from start_s until the others serve", "after", "duration_s", "every_s")

    def draw(self, regions: Sequence[str], random: Random) -> tuple[Failover, str]:
        if len(regions) < NODES_MIN:
            raise FaultError("", "needs three nodes or more, because the others must be a majority")
        nodes, where = self.draw_nodes(len(regions), random)
        fault = Failover(nodes=nodes, by=self.by)
        return fault, fault.describe(where)
