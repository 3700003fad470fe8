"""Makes Python search for garbage seldom while a large cluster runs.

Each node keeps some objects for each of its peers, so 1,000 nodes have millions.  Each full search visits them all, and
finds next to nothing.  The search is not switched off, because each killed node is garbage with cycles.
"""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextlib import contextmanager

NODES_MIN = 101
NEW_OBJECTS_A_SEARCH = 2_000_000


@contextmanager
def rare_collections(nodes: int) -> Iterator[None]:
    """For a small cluster, nothing changes."""
    if nodes < NODES_MIN:
        yield
        return
    before = gc.get_threshold()
    gc.set_threshold(NEW_OBJECTS_A_SEARCH)
    try:
        yield
    finally:
        gc.set_threshold(*before)
