"""How large the runs of a search were.  A green result says little about a larger cluster or a longer load."""

from __future__ import annotations

from typing import NamedTuple

from checkers.evidence.evidence import Evidence
from checkers.words import counted


class Extent(NamedTuple):
    nodes: int = 0
    load_s: float = 0.0
    requests: int = 0

    def joined(self, other: Extent) -> Extent:
        return Extent(max(self.nodes, other.nodes), max(self.load_s, other.load_s), max(self.requests, other.requests))

    @property
    def words(self) -> str:
        return f"{counted(self.nodes, 'node')}, {self.load_s:,.0f} s of load, {counted(self.requests, 'request')}"


def extent_of(evidence: Evidence) -> Extent:
    requests = sum(op.invoke.by_client and bool(op.object) for op in evidence.operations)
    return Extent(len(evidence.header.nodes), (evidence.healed or 0) / 1e9, requests)
