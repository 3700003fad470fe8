"""Wrong key: a node signs with a key that its peers do not expect.  The subject needs no code for that.

The node is down.  At its address runs an impostor: the same program with the node's name, an empty disk, and another
key.  The impostor gets writes that no client makes, so a correct node that shows one has not checked a signature.

The fault took effect if the relay has forwarded bytes of the impostor, and a correct node could hear it.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from faults.capability import Capability, Need
from faults.kinds.kind import NodesFault, NodesSpec, Wiring
from faults.words import on, phrase

WRONG_KEY = Capability("wrong-key", shown="wrong key", role_word="byzantine", needs=(Need.PEERS,))
UNDER_OWN_NAME = "under_own_name"
"""A key of the proof.  The program has refused a key that does not fit its name, so the impostor got its key's name."""


class WrongKey(NodesFault, frozen=True, tag="wrong-key"):
    """The fault's nodes count as Byzantine for the whole run, so their peers may shun them."""

    rows = (WRONG_KEY,)

    def tolerance(self) -> str:
        return "byzantine"

    def wiring(self) -> Wiring:
        return "relayed"

    def describe(self, where: str) -> str:
        return phrase("a wrong key", on(where))


class WrongKeySpec(NodesSpec, frozen=True, tag="wrong-key"):
    def draw(self, regions: Sequence[str], random: Random) -> tuple[WrongKey, str]:
        nodes, where = self.draw_nodes(len(regions), random)
        fault = WrongKey(nodes=nodes)
        return fault, fault.describe(where)
