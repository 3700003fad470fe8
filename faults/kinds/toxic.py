"""Toxic: Toxiproxy acts on the TCP connections to one named port of an unmodified server.

The fault took effect if data passed a proxy in the toxic's direction while the toxic was in force.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random
from typing import Any, Literal

import msgspec

from faults.capability import Capability
from faults.kinds.kind import LinksFault, LinksSpec, require
from faults.words import on, phrase

ATTRIBUTES = {
    "latency": ("latency", "jitter"),
    "bandwidth": ("rate",),
    "slow_close": ("delay",),
    "timeout": ("timeout",),
    "reset_peer": ("timeout",),
    "slicer": ("average_size", "size_variation", "delay"),
    "limit_data": ("bytes",),
}
"""Toxiproxy's types.  An attribute that is not given is 0."""
ACT_WITH_ZERO = ("timeout", "reset_peer", "limit_data")
"""The other types need their first attribute."""
VALUE_MAX = 1_000_000_000
Stream = Literal["upstream", "downstream"]

TOXIC = Capability("toxic", shown="toxic", role_word="toxic", needs=())


class PortToxic(LinksFault, frozen=True, tag="toxic"):
    """A link (a, b) stands for the connections that a has dialled to b.  `upstream` is their data from a to b."""

    port: str
    type: str
    attributes: dict[str, int] = msgspec.field(default_factory=dict)
    stream: Stream = "upstream"

    rows = (TOXIC,)

    def __post_init__(self) -> None:
        super().__post_init__()
        require(self.type in ATTRIBUTES, f'type: unknown toxic "{self.type}"; one of {", ".join(ATTRIBUTES)}')
        known = ATTRIBUTES[self.type]
        for name, value in self.attributes.items():
            require(name in known, f"attributes: {self.type} has only {', '.join(known)}")
            require(0 <= value <= VALUE_MAX, f"attributes: {name} is not in 0 .. {VALUE_MAX}")
        if self.type not in ACT_WITH_ZERO:
            first = self.attributes.get(known[0], 0)
            require(first > 0, f"attributes: {self.type} needs {known[0]} above 0")
            require(
                self.attributes.get("size_variation", 0) < first, "attributes: size_variation is not below average_size"
            )

    def __hash__(self) -> int:
        return hash((self.links, self.port, self.type))  # `attributes` cannot be hashed

    def entry(self) -> dict[str, Any]:
        """A connection carries data both ways."""
        return {"links": tuple(sorted({*self.links, *((b, a) for a, b in self.links)}))}

    def describe(self, where: str) -> str:
        return phrase(f"toxic {self.type} at port {self.port}", on(where))


class ToxicSpec(LinksSpec, frozen=True, kw_only=True, tag="toxic"):
    """The fault is on all links, or on those that `shape`, `groups` or `links` selects."""

    port: str
    type: str
    attributes: dict[str, int] = msgspec.field(default_factory=dict)
    stream: Stream = "upstream"

    def draw(self, regions: Sequence[str], random: Random) -> tuple[PortToxic, str]:
        links, where = self.draw_links_or_all(len(regions), random)
        fault = PortToxic(links=links, port=self.port, type=self.type, attributes=self.attributes, stream=self.stream)
        return fault, fault.describe(where)
