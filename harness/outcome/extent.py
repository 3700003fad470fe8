"""Measures how large the runs of a search were: their nodes, duration of load and requests.

The summary of a search prints the maxima, because a pass says little about a larger cluster or a longer load.
"""

from __future__ import annotations

from typing import NamedTuple

from checkers.evidence.evidence import Evidence
from checkers.words import counted


class Extent(NamedTuple):
    """The size of one run, or the maxima over several runs."""

    nodes: int = 0
    load_s: float = 0.0
    requests: int = 0

    def joined(self, other: Extent) -> Extent:
        """Return the maximum of each field."""
        return Extent(max(self.nodes, other.nodes), max(self.load_s, other.load_s), max(self.requests, other.requests))

    @property
    def words(self) -> str:
        """A phrase such as "5 nodes, 12 s of load, 1,400 requests"."""
        return f"{counted(self.nodes, 'node')}, {self.load_s:,.0f} s of load, {counted(self.requests, 'request')}"


def extent_of(evidence: Evidence) -> Extent:
    """Return the size of a run.  Its load lasts until the heal, when all faults are removed."""
    requests = sum(op.invoke.by_client and bool(op.object) for op in evidence.operations)
    return Extent(len(evidence.header.nodes), (evidence.healed or 0) / 1e9, requests)
