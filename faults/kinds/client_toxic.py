"""Client toxic: the TCP connections of clients to their own node are slow, silent or reset.

A client runs on its node, so these connections pass no link.  Types and attributes have Toxiproxy's names, but no proxy
runs: `faults.client_toxics` acts on segments.  The fault took effect if it has met data.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

import msgspec

from faults.capability import Capability, Need
from faults.kinds.kind import NodesFault, NodesSpec, require
from faults.kinds.toxic import VALUE_MAX, Stream
from faults.words import on, phrase

ATTRIBUTES = {"latency": ("latency", "jitter"), "timeout": ("timeout",), "reset_peer": ("timeout",)}
"""All are milliseconds, and 0 by default."""
CLIENT_TOXIC = Capability(
    "client-toxic",
    shown="client toxic",
    role_word="client-toxic",
    needs=(Need.SOCKETS, Need.CLIENTS),
    also_allowed_by=("link", "toxic"),
)


class ClientToxic(NodesFault, frozen=True, tag="client-toxic"):
    """`downstream` is the data from the server.  With `connections`, only the first so many that have data are hit."""

    rows = (CLIENT_TOXIC,)
    acts_like = "lost-reply"

    type: str
    attributes: dict[str, int] = msgspec.field(default_factory=dict)
    stream: Stream = "downstream"
    connections: int | None = None

    def __post_init__(self) -> None:
        super().__post_init__()
        require(self.type in ATTRIBUTES, f'type: unknown toxic "{self.type}"; one of {", ".join(ATTRIBUTES)}')
        known = ATTRIBUTES[self.type]
        for name, value in self.attributes.items():
            require(name in known, f"attributes: {self.type} has only {', '.join(known)}")
            require(0 <= value <= VALUE_MAX, f"attributes: {name} is not in 0 .. {VALUE_MAX}")
        if self.type == "latency":
            require(self.ns("latency") > 0, "attributes: latency needs latency above 0")
        require(self.connections is None or self.connections > 0, "connections: at least 1")

    def __hash__(self) -> int:
        return hash((self.nodes, self.type, self.stream))  # `attributes` cannot be hashed

    def ns(self, attribute: str) -> int:
        return self.attributes.get(attribute, 0) * 1_000_000

    def describe(self, where: str) -> str:
        data = "replies to clients" if self.stream == "downstream" else "requests of clients"
        return phrase(f"toxic {self.type} for {data}", on(where))


class ClientToxicSpec(NodesSpec, frozen=True, kw_only=True, tag="client-toxic"):
    type: str
    attributes: dict[str, int] = msgspec.field(default_factory=dict)
    stream: Stream = "downstream"
    connections: int | None = None

    def draw(self, regions: Sequence[str], random: Random) -> tuple[ClientToxic, str]:
        nodes, where = self.draw_nodes(len(regions), random)
        fault = ClientToxic(
            nodes=nodes, type=self.type, attributes=self.attributes, stream=self.stream, connections=self.connections
        )
        return fault, fault.describe(where)
