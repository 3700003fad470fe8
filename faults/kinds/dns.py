"""DNS: a node's look-ups of other nodes' names fail, or are late.

The fault took effect if it has hit a look-up.  `harness.backends.dns.service` decides which look-ups it hits.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from random import Random
from typing import Literal, Self, get_args

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from faults.capability import Capability, Need, SwarmDraw, Tolerance
from faults.kinds.kind import NodesFault, NodesSpec, require
from faults.words import node_words, on, phrase

Answer = Literal["temporary-failure", "no-such-name", "late"]
DELAY_MS, DELAY_MS_MAX = 2000, 4000
"""After five seconds, resolvers give up or ask again.  To a program, that is a temporary failure."""
TOLERANCE = Tolerance(
    "dns",
    "lookups may fail or be late, and a node may return with a new address",
    ("opening-dns", "opening-new-address"),
)


def _in_swarms(draw: SwarmDraw) -> DnsSpec:
    answer = draw.random.choice(get_args(Answer))
    delay_ms = draw.random.choice((200, 1000, DELAY_MS_MAX)) if answer == "late" else None
    return DnsSpec(nodes=draw.chosen, answer=answer, delay_ms=delay_ms, **draw.timing())


DNS = Capability(
    "dns",
    shown="lookup",
    role_word="dns",
    needs=(Need.SOCKETS, Need.PEERS),
    also_allowed_by=("link",),
    claim=TOLERANCE,
    in_swarms=_in_swarms,
)


class Dns(NodesFault, frozen=True, tag="dns"):
    """The fault's nodes are those that ask.  With `of`, it hits only the names of these nodes."""

    answer: Answer = "temporary-failure"
    delay_ms: int = 0
    of: tuple[int, ...] | UnsetType = UNSET

    rows = (DNS,)
    acts_like = "lost-reply"
    hits_each_alone = True

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.answer == "late":
            require(1 <= self.delay_ms <= DELAY_MS_MAX, f"delay_ms: not in 1 .. {DELAY_MS_MAX}")
        else:
            require(not self.delay_ms, 'delay_ms: needs answer = "late"')

    def milder(self) -> Iterator[Self]:
        if self.answer != "temporary-failure":
            yield replace(self, answer="temporary-failure", delay_ms=0)

    def details(self) -> int:
        return get_args(Answer).index(self.answer)

    def hits(self, asker: int, named: Collection[int]) -> bool:
        """Whether the fault hits a look-up.  `named` are the nodes that have the name."""
        return asker in self.nodes and (self.of is UNSET or not set(self.of).isdisjoint(named))

    def describe(self, where: str) -> str:
        look_ups = f"DNS lookups of {node_words(self.of)}" if self.of else "DNS lookups"
        if self.answer == "late":
            return phrase(look_ups, on(where), f"take {self.delay_ms} ms")
        return phrase(look_ups, on(where), f'get "{self.answer.replace("-", " ")}"')


class DnsSpec(NodesSpec, frozen=True, tag="dns"):
    answer: Answer = "temporary-failure"
    delay_ms: int | None = None

    def draw(self, regions: Sequence[str], random: Random) -> tuple[Dns, str]:
        nodes, where = self.draw_nodes(len(regions), random)
        usual_ms = DELAY_MS if self.answer == "late" else 0
        fault = Dns(nodes=nodes, answer=self.answer, delay_ms=usual_ms if self.delay_ms is None else self.delay_ms)
        return fault, fault.describe(where)
