"""Blocks: the short form of many links.  Halves of 1,000 nodes are 500,000 links, but only two blocks.

A block has the link from each of its sources to each of its targets, except from a node to itself.  `LinkBlocks` can be
iterated and counted like the sorted tuple of its links, so code that reads a fault need not know the form.
`checkers/history.py` has the same form again, because checkers import none of our other packages.

The shapes `ring`, `majorities-ring` and `random` need a block for each node, so their plans still grow with the square
of the nodes.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property

import msgspec

from faults.grudges import Links

LISTED_MAX = 10_000
"""A plan lists a fault's links one by one, up to this number.  A cluster of 100 nodes has 9,900 links."""


class Block(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    sources: tuple[int, ...]
    targets: tuple[int, ...]


class LinkBlocks(msgspec.Struct, frozen=True, forbid_unknown_fields=True, dict=True):
    """Directed links.  A node is a source in at most one block.  Invalid blocks raise ValueError."""

    blocks: tuple[Block, ...]

    def __post_init__(self) -> None:
        sources = [source for block in self.blocks for source in block.sources]
        if len(set(sources)) != len(sources):
            raise ValueError("blocks: a node is a source at most once")
        for block in self.blocks:
            if len(set(block.targets)) != len(block.targets):
                raise ValueError("blocks: a block has each target at most once")
            if not block.sources or not block.targets:
                raise ValueError("blocks: a block has at least one source and one target")
            if min(block.sources + block.targets) < 0:
                raise ValueError("blocks: nodes are numbered from 0")

    @cached_property
    def _targets(self) -> dict[int, frozenset[int]]:
        """By source.  The sources of a block share one set, which may contain them."""
        targets: dict[int, frozenset[int]] = {}
        for block in self.blocks:
            targets |= dict.fromkeys(block.sources, frozenset(block.targets))
        return targets

    @cached_property
    def _count(self) -> int:
        return sum(len(targets) - (source in targets) for source, targets in self._targets.items())

    def __len__(self) -> int:
        return self._count

    def __iter__(self) -> Iterator[tuple[int, int]]:
        for source in sorted(self._targets):
            yield from ((source, target) for target in sorted(self._targets[source]) if target != source)

    def __contains__(self, link: object) -> bool:
        match link:
            case (int(source), int(target)):
                return source != target and target in self._targets.get(source, ())
        return False

    def nodes(self) -> list[int]:
        """Every node that a block names, ascending."""
        return sorted({node for block in self.blocks for node in block.sources + block.targets})


def as_blocks(links: Links) -> LinkBlocks:
    """Return the same links as blocks.  Sources with the same targets share a block."""
    targets_of: dict[int, list[int]] = {}
    for source, target in links:
        targets_of.setdefault(source, []).append(target)
    sources_of: dict[tuple[int, ...], list[int]] = {}
    for source in sorted(targets_of):
        sources_of.setdefault(tuple(sorted(targets_of[source])), []).append(source)
    # Nodes with links among each other differ in their targets, because none has a link to itself.
    joined: dict[tuple[int, ...], list[int]] = {}
    for targets, sources in sources_of.items():
        if len(sources) == 1:
            targets = tuple(sorted([*targets, *sources]))
        joined.setdefault(targets, []).extend(sources)
    return LinkBlocks(tuple(Block(tuple(sorted(sources)), targets) for targets, sources in joined.items()))
