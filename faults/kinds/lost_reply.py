"""Lost reply: a client's connection to its own node is reset after the node has answered, and the answer is lost.

A client runs on its node, so this connection passes no link.  The fault took effect if it has reset a connection.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from faults.kinds.kind import NodesFault, NodesSpec
from faults.kinds.reset import check_every
from faults.words import on, one_in, phrase


class LostReply(NodesFault, frozen=True, tag="lost-reply"):
    """Of the replies within each of the nodes, one in `every` is lost with its connection."""

    every: int = 1

    def __post_init__(self) -> None:
        super().__post_init__()
        check_every(self.every)

    @classmethod
    def capabilities(cls) -> tuple[str, ...]:
        return ("lost-reply",)

    def needs(self) -> list[str]:
        return ["lost-reply"]

    def describe(self, where: str) -> str:
        return phrase("lost replies to clients", one_in(self.every), on(where))


class LostReplySpec(NodesSpec, frozen=True, tag="lost-reply"):
    every: int = 1

    def draw(self, regions: Sequence[str], random: Random) -> tuple[LostReply, str]:
        nodes, where = self.draw_nodes(len(regions), random)
        fault = LostReply(nodes=nodes, every=self.every)
        return fault, fault.describe(where)
