"""Member: a node is removed from the voters of the running cluster, and added again when the fault is lifted.

`harness.run.faults.members` makes the requests.  The fault took effect if the cluster has confirmed the removal.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random
from typing import Literal

from faults.capability import Capability
from faults.kinds.kind import FaultError, NodesFault, NodesSpec, require
from faults.words import phrase

Back = Literal["wiped", "kept", "never"]
_WORDS = {"wiped": ", then add it with a wiped disk", "kept": ", then add it with its disk", "never": " for good"}

MEMBER = Capability("member", shown="member", role_word="member", needs=())


class Member(NodesFault, frozen=True, tag="member"):
    """`back` says how the node returns.  The nemesis fills in `members` when a backend starts the node as a joiner."""

    back: Back = "wiped"
    members: tuple[int, ...] = ()

    rows = (MEMBER,)

    def __post_init__(self) -> None:
        super().__post_init__()
        require(len(self.nodes) == 1, "nodes: exactly one; let several faults overlap")

    def tolerance(self) -> str:
        return "rejoins" if self.back == "kept" else ""

    def describe(self, where: str) -> str:
        return phrase("remove", where, "from the members") + _WORDS[self.back]


class MemberSpec(NodesSpec, frozen=True, tag="member"):
    """One node is no member for `duration_s`."""

    back: Back = "wiped"

    def draw(self, regions: Sequence[str], random: Random) -> tuple[Member, str]:
        if len(regions) < 3:
            raise FaultError("", "needs three nodes or more, because only a minority is removed")
        nodes, where = self.draw_nodes(len(regions), random)
        fault = Member(nodes=nodes, back=self.back)
        return fault, fault.describe(where)
