"""Sets of directed links, with one integer for each node.  A set of nodes is an integer with one bit a node.

A question about all peers of a node is then one operation on integers, and no walk over a thousand links.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Set

from checkers.history import Block, LinkBlocks


def bits(nodes: Iterable[int]) -> int:
    return sum(1 << node for node in set(nodes))


class LinkSet(Set[tuple[int, int]]):
    """`targets` has the nodes to which each node has a link, and `sources` those from which it has one."""

    def __init__(self) -> None:
        self.targets: defaultdict[int, int] = defaultdict(int)
        self.sources: defaultdict[int, int] = defaultdict(int)

    @classmethod
    def of(cls, links: Iterable[tuple[int, int]], *, among: Collection[int]) -> LinkSet:
        """Return those of the links that have both ends `among` these nodes."""
        found, known = cls(), set(among)
        if isinstance(links, LinkBlocks):
            for block in links.blocks:
                found._add(block, known)
            return found
        for source, target in links:
            if source in known and target in known:
                found.targets[source] |= 1 << target
                found.sources[target] |= 1 << source
        return found

    @classmethod
    def _from_iterable(cls, links: Iterable[tuple[int, int]]) -> set[tuple[int, int]]:  # type: ignore[override]
        """The operators of `Set` return what this makes."""
        return set(links)

    def _add(self, block: Block, known: set[int]) -> None:
        sources, targets = known.intersection(block.sources), known.intersection(block.targets)
        source_bits, target_bits = bits(sources), bits(targets)
        for source in sources:
            self.targets[source] |= target_bits & ~(1 << source)
        for target in targets:
            self.sources[target] |= source_bits & ~(1 << target)

    def update(self, other: LinkSet) -> None:
        for source, targets in other.targets.items():
            self.targets[source] |= targets
        for target, sources in other.sources.items():
            self.sources[target] |= sources

    def __contains__(self, link: object) -> bool:
        match link:
            case (int(source), int(target)) if target >= 0:
                return bool(self.targets.get(source, 0) >> target & 1)
        return False

    def __iter__(self) -> Iterator[tuple[int, int]]:
        for source, targets in sorted(self.targets.items()):
            yield from ((source, target) for target in range(targets.bit_length()) if targets >> target & 1)

    def __len__(self) -> int:
        return sum(targets.bit_count() for targets in self.targets.values())
