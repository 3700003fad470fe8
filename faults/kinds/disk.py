"""Disk: writes or syncs fail for a while.  A node handles that, or it ends and is restarted, which is no crash.

The fault took effect if a write or a sync failed.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random
from typing import Literal

from msgspec import UNSET, UnsetType

from faults.capability import Capability
from faults.kinds.kind import NodesFault, NodesSpec, require
from faults.words import on, phrase

DiskError = Literal["full", "io", "sync"]
_WORDS = {"full": "full disk", "io": "I/O errors", "sync": "failed syncs"}

DISK_FULL = Capability("disk-full", shown="disk", role_word="disk", needs=(), written='`disk`, `"full"`')
DISK_IO = Capability("disk-io", shown="disk", role_word="disk", needs=(), written='`disk`, `"io"`')
FAILED_SYNC = Capability(
    "disk-sync", shown="failed sync", role_word="disk", needs=(), written='`disk`, `"sync"`', drawn_as="failed-sync"
)


class Disk(NodesFault, frozen=True, tag="disk"):
    """Writes of the fault's nodes fail, and leave nothing.  With `io`, some writes after the first may succeed.

    With `sync`, each write succeeds, because it reaches only the cache, and syncs fail as writes do with `io`.  A
    program that ends on its first failed write meets a failed sync only so.

    With `once`, only the first sync fails.  A program that goes on after the error then gets far with it.
    """

    error: DiskError = "full"
    once: bool | UnsetType = UNSET

    rows = (DISK_FULL, DISK_IO, FAILED_SYNC)

    def __post_init__(self) -> None:
        super().__post_init__()
        require(self.error == "sync" or not self.once, 'once: is for error = "sync"')

    def needs(self) -> list[str]:
        return [f"disk-{self.error}"]

    def describe(self, where: str) -> str:
        return phrase("one failed sync" if self.once else _WORDS[self.error], on(where))


class DiskSpec(NodesSpec, frozen=True, tag="disk"):
    error: DiskError = "full"
    once: bool = False

    def draw(self, regions: Sequence[str], random: Random) -> tuple[Disk, str]:
        nodes, where = self.draw_nodes(len(regions), random)
        fault = Disk(nodes=nodes, error=self.error, once=self.once or UNSET)
        return fault, fault.describe(where)
