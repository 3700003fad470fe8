"""The order in which a simulated machine lists a directory.

ext4 lists by a hash of each name, with a key that `mkfs` has drawn.  So the order tells nothing about the names
or the age of the files.  Two listings of one disk agree with each other, and another disk has another order.

An asyncio program gets this order only for its node's own directories.  Other directories are listed by name.
"""

from __future__ import annotations

import os
from hashlib import blake2b

from faults.streams import stream

PLACE_BYTES = 7
"""A place is also a position in an open directory, so it must fit a signed number of 8 bytes."""


class ListingOrder:
    def __init__(self, seed: int, node: int) -> None:
        self._key = stream(seed, "listings", node).randbytes(16)

    def place_of(self, name: str | bytes) -> int:
        """A listing has its names in the order of these numbers."""
        return int.from_bytes(blake2b(os.fsencode(name), key=self._key, digest_size=PLACE_BYTES).digest())
