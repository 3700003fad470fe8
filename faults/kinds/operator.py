"""Operator: one of the subject's `operator_actions` is carried out on a node, such as a defragmentation.

`harness.run.faults.operator` calls the client's method.  The fault took effect if the leader then changed.  Otherwise
the output says only that the method was called.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random
from typing import Literal

from faults.capability import Capability
from faults.kinds.kill import DiskFate
from faults.kinds.kind import NodesFault, NodesSpec, require
from faults.words import on, phrase

Crash = Literal["none", "kill", "power-loss"]
DISK_AFTER: dict[Crash, DiskFate] = {"kill": "keep", "power-loss": "lose-unsynced"}
_WORDS = {"none": "", "kill": ", then kill it", "power-loss": ", then take its power"}

OPERATOR = Capability("operator", shown="operator", role_word="operator", needs=(), drawn_as="operator")


class Operator(NodesFault, frozen=True, tag="operator"):
    """With a `crash`, the node dies as soon as the action has returned, and starts again when the fault is lifted."""

    action: str = ""
    crash: Crash = "none"

    rows = (OPERATOR,)

    def __post_init__(self) -> None:
        super().__post_init__()
        require(len(self.nodes) == 1, "nodes: exactly one; let several faults overlap")

    def needs(self) -> list[str]:
        if self.crash == "none":
            return ["operator"]
        return ["operator", f"kill-{DISK_AFTER[self.crash]}"]

    def describe(self, where: str) -> str:
        return phrase(self.action or "an action of an operator", on(where)) + _WORDS[self.crash]


class OperatorSpec(NodesSpec, frozen=True, tag="operator"):
    """`action` is a name, or a list to draw from.  The compiler fills an empty list with the subject's actions."""

    action: str | tuple[str, ...] = ()
    crash: Crash = "none"

    def draw(self, regions: Sequence[str], random: Random) -> tuple[Operator, str]:
        nodes, where = self.draw_nodes(len(regions), random)
        action = self.action if isinstance(self.action, str) else random.choice(self.action or ("",))
        fault = Operator(nodes=nodes, action=action, crash=self.crash)
        return fault, fault.describe(where)
