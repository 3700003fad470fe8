"""One of several jobs that divide a search among them, as in `--shard 2/8`.

Shards cannot talk to each other.  So the number of a seed alone says whose it is, and no two shards count the same run.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import count
from typing import NamedTuple
from zlib import crc32

BLOCK = 60
"""A shard that chooses its own runs gets blocks of so many seeds.  Some campaigns go through their nodes or roles by
the seed's number, and need consecutive seeds."""


class Shard(NamedTuple):
    """`number` counts from 1.  The default is a search that is not divided."""

    number: int = 1
    of: int = 1

    def __str__(self) -> str:
        return f"{self.number}/{self.of}"

    @property
    def label(self) -> str:
        """Such as "2/8", or "" if the search is not divided."""
        return str(self) if self.of > 1 else ""

    @property
    def is_first(self) -> bool:
        """The first shard also does what must happen only once, such as the tests of the known bugs."""
        return self.number == 1

    def owns_run(self, campaign: str, seed: int) -> bool:
        """Divide a list of runs that all shards know.  The campaign's name spreads the first seeds over the shards."""
        return (seed + crc32(campaign.encode())) % self.of == self.number - 1

    def own_seeds(self, first: int) -> Iterator[int]:
        """Yield the seeds of this shard's blocks, from `first` on."""
        block = first // BLOCK
        for own in count(block + (self.number - 1 - block) % self.of, self.of):
            yield from range(max(first, own * BLOCK), (own + 1) * BLOCK)

    def share_of(self, runs: int) -> int:
        return len(range(self.number - 1, runs, self.of))


UNSHARDED = Shard()
