"""Divides the seeds of a search among independent CI jobs.  `--shard 2/8` is the second of eight *shards*.

Shards cannot talk to each other, so each computes by itself which seeds it owns.  There are two ways:

    owns_run   deals out the seeds of a campaign one by one, when all shards have the same list of runs
    own_seeds  deals out blocks of seeds, for `sweep --for`, where each shard gets as far as its time allows

Either way, no two shards count the same run.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import count
from typing import NamedTuple
from zlib import crc32

BLOCK_SIZE = 60
"""The number of consecutive seeds in a block.  Some campaigns choose their node or role by the seed's number, and
need consecutive seeds to reach them all."""


class Shard(NamedTuple):
    """Shard `number` out of `of` shards, counted from 1."""

    number: int = 1
    of: int = 1

    def __str__(self) -> str:
        return f"{self.number}/{self.of}"

    @property
    def label(self) -> str:
        """A text such as "2/8", or "" if the search is not sharded."""
        return str(self) if self.of > 1 else ""

    @property
    def is_first(self) -> bool:
        """Whether this shard does the work that is needed only once, such as replaying the known bugs."""
        return self.number == 1

    def owns_run(self, campaign: str, seed: int) -> bool:
        """Return whether this seed of the campaign belongs to this shard."""
        offset = crc32(campaign.encode())  # without it, the first shard would get seed 0 of every campaign
        return (seed + offset) % self.of == self.number - 1

    def own_seeds(self, first: int) -> Iterator[int]:
        """Yield the seeds of this shard's blocks, from `first` on, without end.

        For example, shard 2/3 has the seeds 60 to 119, 240 to 299, and so on.
        """
        first_block = first // BLOCK_SIZE
        first_own_block = first_block + (self.number - 1 - first_block) % self.of
        for block in count(first_own_block, self.of):
            yield from range(max(first, block * BLOCK_SIZE), (block + 1) * BLOCK_SIZE)

    def share_of(self, runs: int) -> int:
        """Return how many of `runs` this shard makes.  The shares of all shards add up to `runs`."""
        return len(range(self.number - 1, runs, self.of))


UNSHARDED = Shard()
"""The only shard of a search that is not divided."""
