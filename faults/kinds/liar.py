"""Liar: Byzantine nodes that run the subject's own code, and draw their lies from the messages that they see.

Each lie is recorded as a fault `lie`.  The shrinker replaces a liar by these, and then deletes them like other steps.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random
from typing import Annotated, Any, Literal

from msgspec import Meta
from msgspec.structs import replace

from faults.kinds.kind import NodesFault, NodesSpec, require
from faults.kinds.lie import LIE
from faults.words import of, phrase

Way = Literal[
    "fork", "invention", "past", "number", "list", "malformed", "name", "silence", "unsigned", "replay", "leap"
]
"""The sorts of lies.  `faults.lies.ways` explains them."""
WAYS: tuple[Way, ...] = ("fork", "invention", "past", "number", "list", "malformed", "name", "silence")
"""An ambush draws from these during its run.  So one more of them would change what a stored plan does."""
FURTHER_WAYS: tuple[Way, ...] = ("unsigned", "replay", "leap")
FURTHER_SHARE = 0.3
"""Of the planned liars, this share also has each of those."""
NARROW_SHARE = 0.4
"""So many of them keep only two ways.  Their lies seldom spoil each other, and cost little."""
OF_A_LEADER: tuple[Way, ...] = ("fork", "invention", "past", "replay", "leap")
RATES = (0.3, 1.0, 3.0)
VOLLEYS = (1, 3, 6)


class Liar(NodesFault, frozen=True, tag="liar", omit_defaults=True):
    """Each of `nodes` lies about `rate` times a round in each kind of message.

    A way that stands in `ways` several times is more likely.
    """

    seed: int
    round_ns: int
    rate: float
    ways: tuple[Way, ...]
    volley: int = 1
    """A rare message with a block or a certificate gets up to so many lies at once."""
    only_volleys: bool = False
    """It tells no other lies, because an ambush needs its true votes."""
    rehearsal: bool = False
    """The nodes stay correct.  They only decode each message, sign it again and encode it, until the run ends."""

    rows = (LIE,)

    def __post_init__(self) -> None:
        super().__post_init__()
        require(self.round_ns > 0, "round_s: above 0")
        require(bool(self.ways), "ways: at least one")

    def tolerance(self) -> str:
        return "byzantine"

    def entry(self) -> dict[str, Any]:
        return {"nodes": self.nodes}

    def describe(self, where: str) -> str:
        return phrase("messages signed again" if self.rehearsal else "signed lies", of(where))


class LiarSpec(NodesSpec, frozen=True, kw_only=True, tag="liar"):
    """`round_s` is about the time in which the subject replaces a leader."""

    round_s: Annotated[float, Meta(ge=0.001, le=600)] = 0.5

    def draw(self, regions: Sequence[str], random: Random) -> tuple[Liar, str]:
        nodes, where = self.draw_nodes(len(regions), random)
        liar = Liar(
            nodes=nodes,
            seed=random.getrandbits(32),
            round_ns=int(self.round_s * 1e9),
            rate=random.choice(RATES),
            ways=draw_ways(random),
            volley=random.choice(VOLLEYS),
        )
        further = [way for way in FURTHER_WAYS if random.random() < FURTHER_SHARE]
        liar = replace(liar, ways=(*liar.ways, *further))
        if random.random() < NARROW_SHARE:
            liar = replace(liar, ways=tuple(random.sample(OF_A_LEADER, 2)), volley=1)
        return liar, liar.describe(where)


def draw_ways(random: Random) -> tuple[Way, ...]:
    """A run leaves out some ways, because a message that its peers throw away ends what another lie has begun."""
    deep: tuple[Way, ...] = ("fork", "fork", "past", "past", "number")
    return (*random.choices(deep, k=4), *random.sample(WAYS, random.randint(2, len(WAYS))))
