"""The machine of a simulated node of the reference mesh.  Its disk has the node's checkpoints beside the journal.

A checkpoint takes its steps at drawn syncs of the journal: the node hands it over, the disk has it, and the node learns
that.  So a kill can come after each step.  A power loss may also undo the last checkpoints, or damage them.

Checkpoints have their own random stream and plan no event.  So a run has the same trace hash with any interval.
"""

from __future__ import annotations

from random import Random
from typing import Any

from faults.kinds.kill import POWER_LOSSES
from faults.streams import stream
from harness.backends.simulator.disk import Disk, Lost
from harness.backends.simulator.host import Host, MakeNode, SansIO
from harness.backends.simulator.memory_archive import UNSYNCED_MAX, MemoryArchive
from knhk_mesh.archive.interface import Checkpoint
from knhk_mesh.effects import Effect, Instant, Record
from knhk_mesh.node import Node

DAMAGED_SHARE = 0.1
STEP_CHANCE = 0.6


class MeshDisk(Disk):
    """A restore from a backup brings back only the journal.  The node must notice that its checkpoint is ahead."""

    def __init__(self, random: Random, checkpoint_random: Random, *, sync_ns_max: int) -> None:
        super().__init__(random, sync_ns_max=sync_ns_max)
        self.archive = MemoryArchive()
        self.checkpoint_random = checkpoint_random

    def crash(self, fate: str) -> Lost:
        self.archive = MemoryArchive() if fate == "wipe" else self.archive.reopened([])
        if fate in POWER_LOSSES:
            self.archive.lose_last(self.checkpoint_random.randint(0, UNSYNCED_MAX))
            if self.checkpoint_random.random() < DAMAGED_SHARE:
                self.archive.damage()
        return super().crash(fate)


class MeshHost(Host):
    """`make_node` also takes the keyword `archive`."""

    disk: MeshDisk

    def __init__(self, number: int, make_node: MakeNode, *, seed: int, sync_ns_max: int, **machine: Any) -> None:
        super().__init__(number, make_node, seed=seed, sync_ns_max=sync_ns_max, **machine)
        self.disk = MeshDisk(stream(seed, "disk", number), stream(seed, "checkpoints", number), sync_ns_max=sync_ns_max)
        self._unsynced: list[Record] = []
        self._checkpoint: Checkpoint | None = None
        self._is_saved = False

    def _new_node(self, random: Random, records: list[Record]) -> SansIO:
        self.disk.archive.journal = list(records)
        self._unsynced, self._checkpoint, self._is_saved = [], None, False
        return self._make_node(random, records, archive=self.disk.archive)  # type: ignore[call-arg]

    def _persist(self, token: Any, records: tuple[Record, ...]) -> None:
        self._unsynced += records
        super()._persist(token, records)

    def _after_sync(self, mark: int) -> None:
        journal = self.disk.archive.journal
        count = mark - len(journal)
        journal += self._unsynced[:count]
        del self._unsynced[:count]
        if isinstance(self.node, Node):  # a Byzantine node makes no checkpoints
            self._ask(self._advance_checkpoint, self.node)

    def _advance_checkpoint(self, now: Instant, node: Node) -> list[Effect]:
        if self._checkpoint is None:
            self._checkpoint = node.take_checkpoint()
        while self._checkpoint is not None and self.disk.checkpoint_random.random() < STEP_CHANCE:
            if self._is_saved:
                node.checkpoints.saved()
                self._checkpoint, self._is_saved = None, False
            else:
                self.disk.archive.save(self._checkpoint)
                self._is_saved = True
        return []
