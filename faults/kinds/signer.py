"""Signer: the harness asks a node again and again to send its peers a lie, which the node builds in its own format.

    bad-signature   a write whose signature is wrong.  No correct node may show it
    replay          messages that the node has received from its peers, unchanged.  They are no sign of life
    equivocate      two writes with one sequence number, each to other peers.  The correct nodes must still converge

The fault took effect if the node has sent a lie at a time when a correct node could hear it.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random
from typing import Any, Literal

from faults.capability import Capability, Need
from faults.kinds.kind import NodesFault, NodesSpec
from faults.words import phrase

SignersLie = Literal["bad-signature", "replay", "equivocate"]
OFFER = "lies"
ACTION = "(lie)"
"""The action that asks for one lie.  The brackets keep it apart from the actions of a user's workload."""
WORDS: dict[SignersLie, str] = {
    "bad-signature": "bad signatures",
    "replay": "replayed messages",
    "equivocate": "equivocation",
}

SIGNER = Capability("signer", shown="signer", role_word="byzantine", needs=(Need.PEERS,))


class Signer(NodesFault, frozen=True, tag="signer"):
    """The fault's nodes count as Byzantine for the whole run."""

    lie: SignersLie

    rows = (SIGNER,)

    def tolerance(self) -> str:
        return "byzantine"

    def entry(self) -> dict[str, Any]:
        return {"nodes": self.nodes, "strategy": self.lie}

    def describe(self, where: str) -> str:
        return phrase(WORDS[self.lie], f"from {where}" if where else "")


class SignerSpec(NodesSpec, frozen=True, kw_only=True, tag="signer"):
    lie: SignersLie

    def draw(self, regions: Sequence[str], random: Random) -> tuple[Signer, str]:
        nodes, where = self.draw_nodes(len(regions), random)
        fault = Signer(nodes=nodes, lie=self.lie)
        return fault, fault.describe(where)
