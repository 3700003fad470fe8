"""The causes of each transaction, and an order of commits in which each cause comes before its effects.

The direct causes of a transaction are the writers that its reads show, and its predecessor in its session.  A session
is one process.  A transaction without an answer is the cause of no later one in its session, since it may commit late.
"""

from __future__ import annotations

from array import array
from collections.abc import Collection, Iterator
from copy import copy
from itertools import pairwise
from typing import Any, NamedTuple

from checkers.transactions.graph import NOBODY, PROCESS, WR, WW, components
from checkers.transactions.observations import Observations, ObservedKey, Version
from checkers.transactions.scan import Scan


class Miss(NamedTuple):
    """`reader` must know the write of `writer` to the key, but `version` does not show that write."""

    writer: int
    reader: int
    key: ObservedKey
    version: Version
    is_final: bool = False
    """Whether the reader must know the write only because the system had settled."""


class Link(NamedTuple):
    """`source` commits before `target`.  `kind` is that of an edge.  A ww link of a register rests on a miss."""

    source: int
    target: int
    kind: int
    miss: Miss | None = None


class Causes:
    """`order` and `rank` mean something only if `is_acyclic`.  The order is as close to the answers' as it can be."""

    def __init__(self, scan: Scan, observations: Observations, *, sessions: bool) -> None:
        self.scan = scan
        self.keys = observations.keys
        self.of_lists = observations.of_lists
        txns = range(scan.count + 1)
        self.earlier = list(map(scan.earlier, txns)) if sessions else [NOBODY] * len(txns)
        """For each transaction, its predecessor in its session."""
        self.shown: list[list[int]] = [[] for _ in txns]
        """For each transaction, the writers that its reads show.  It may be among them itself."""
        self._sources, self._targets = array("i", self.earlier), array("i", txns)
        for key in self.keys:
            self._add_edges(key)
        self._put_in_order()

    def _put_in_order(self) -> None:
        labels = self.components([])
        self.is_acyclic = -min(labels) == len(labels)
        self.rank = [-1 - label for label in labels]
        """The transactions of one SCC share a rank."""
        self.order = sorted(range(len(labels)), key=self.rank.__getitem__)

    def only_keys(self, names: Collection[Any]) -> Causes:
        """The same causes, for questions about the reads of a few keys."""
        fewer = copy(self)
        fewer.keys = [key for key in self.keys if key.name in names]
        return fewer

    def without_sessions(self) -> Causes:
        """The causes that the reads alone give.  An order of all causes is also an order of these."""
        fewer = copy(self)
        count = len(self.earlier)
        fewer.earlier = [NOBODY] * count
        fewer._sources, fewer._targets = self._sources[count:], self._targets[count:]
        if not self.is_acyclic:
            fewer._put_in_order()
        return fewer

    def _add_edges(self, key: ObservedKey) -> None:
        """The order of a list leads from each of its writers to the last, so only the last one needs a wr edge."""
        shown_to, sources, targets = self.shown, self._sources, self._targets
        for _, shown, readers in key.versions:
            if not shown:
                continue
            for reader in readers:
                shown_to[reader] += shown
                sources.append(shown[-1])
                targets.append(reader)
        for version in key.orders:
            sources.extend(version.shown[:-1])
            targets.extend(version.shown[1:])

    def components(self, more: list[tuple[int, int]]) -> list[int]:
        """Return the label of each transaction's SCC, with `more` edges."""
        sources = self._sources + array("i", [source for source, _ in more])
        targets = self._targets + array("i", [target for _, target in more])
        return components(len(self.earlier), sources, targets)

    def edges_on_cycles(self) -> Iterator[tuple[int, int, int]]:
        """Yield the source, target and kind of each edge within an SCC, in the order in which they were added."""
        rank = self.rank
        for txn, earlier in enumerate(self.earlier):
            if rank[earlier] == rank[txn] and earlier != NOBODY:
                yield earlier, txn, PROCESS
        for key in self.keys:
            for _, shown, readers in key.versions:
                for reader in readers if shown else ():
                    if rank[reader] == rank[shown[-1]] and reader != shown[-1]:
                        yield shown[-1], reader, WR
            for version in key.orders:
                yield from ((a, b, WW) for a, b in pairwise(version.shown) if rank[a] == rank[b] and a != b)
