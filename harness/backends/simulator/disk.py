"""A simulated disk: a journal with a cache that a crash can lose.

A written record is in the cache at once.  It is safe when a sync has completed.  After a crash, the disk has

    keep            all written records: only the process ended, not the machine
    lose-unsynced   the synced records
    torn            the synced records, some others, and a last record that is cut off
    wipe            nothing

A record is stored as length, checksum and bytes, as in a real journal.  So reading the journal finds a torn record.
"""

from __future__ import annotations

import errno
import os
from collections import Counter
from collections.abc import Sequence
from copy import deepcopy
from pathlib import Path
from random import Random
from typing import NamedTuple
from zlib import crc32

import msgspec

from checkers.evidence.failed_syncs import NeverWritten
from faults.streams import stream
from harness.backends.simulator.view import AFTER_POWER_LOSS, AS_IT_IS, DiskView
from harness.backends.undone import LostContent, Undone
from harness.plan.plan import Plan
from knhk_mesh.effects import Record

SYNC_NS_MIN, SYNC_NS_MAX = 300_000, 2_000_000
FAST_DISKS = 0.35
"""The share of fast disks among uneven ones."""
JOURNAL = "journal"
"""The copy of a journal for a person.  It has a line for each record."""

_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Record).decode


class Lost(NamedTuple):
    """What a crash has taken: so many records of a journal, or so many changes of files and of their names."""

    changes: int = 0
    undone: Undone = Undone()
    replacements: Sequence[str] = ()
    """The files that had replaced an older content without a sync, and have lost the new one."""
    never_written: Sequence[NeverWritten] = ()
    """The files that have lost bytes of a failed sync, now or since the program's start."""


class Delay(NamedTuple):
    """A fault delays each sync by `ns`.  At its end, the syncs that wait go on at once, as they do on real nodes."""

    ns: int
    ends_at: float

    def of_sync_at(self, now: int) -> int:
        return int(max(0, min(self.ns, self.ends_at - now)))


def sync_ns_max_of(plan: Plan, node: int) -> int:
    """Return the longest time that a sync of this node's disk can take."""
    is_fast = plan.machines.uneven_disks and stream(plan.seed, "fast disk", node).random() < FAST_DISKS
    return min(SYNC_NS_MAX, plan.cluster.disk_sync_ns_max) if is_fast else plan.cluster.disk_sync_ns_max


class Disk:
    """The simulated disk of one node, with its journal.

    `random` decides how long a sync takes, up to `sync_ns_max`, and where a crash cuts a record off.
    """

    def __init__(self, random: Random, *, sync_ns_max: int = SYNC_NS_MAX) -> None:
        self._sync_ns_range = max(0, sync_ns_max - SYNC_NS_MIN)
        self.is_quick = False
        """While this is set, a slow disk syncs as fast as an ordinary one."""
        self._random = random
        self._blocks: list[bytes] = []
        self._synced = 0
        self._last_sync = 0
        self._written = False
        self.torn_found = 0
        self.errors: dict[str, str] = {}  # disk fault in force -> "full", "io" or "sync"
        self.fails_once: set[str] = set()  # the faults under which only the first sync fails
        self.failures: Counter[str] = Counter()  # by fault
        self.delays: dict[str, Delay] = {}  # by fault in force
        self.delayed: Counter[str] = Counter()  # by fault

    def sync_ns(self, now: int, *, is_quick: bool = False) -> int:
        """Draw the length of a sync that begins now.  `is_quick` does for it what the attribute does for all."""
        range_ns = self._sync_ns_range
        if is_quick or self.is_quick:
            range_ns = min(range_ns, SYNC_NS_MAX - SYNC_NS_MIN)
        span = SYNC_NS_MIN + int(self._random.random() * range_ns)
        if self.delays:
            self.delayed.update(self.delays.keys())
            span += max(delay.of_sync_at(now) for delay in self.delays.values())
        return span

    def fails(self, *, syncs: bool = True) -> bool:
        """Decide whether the next write or sync fails.  Unless the disk is full, the first fails, and then half.

        Without `syncs`, it is a write that reaches only the cache.
        """
        errors = {fault: error for fault, error in self.errors.items() if syncs or error != "sync"}
        for fault in self.fails_once:
            if self.failures[fault]:
                errors.pop(fault, None)
        faults = [
            fault
            for fault, error in errors.items()
            if error == "full" or not self.failures[fault] or self._random.random() < 0.5
        ]
        self.failures.update(faults)
        return bool(faults)

    def may_fail(self, *, syncs: bool) -> None:
        """Raise the OSError of a program's call, if `fails` decides so."""
        if self.errors and self.fails(syncs=syncs):
            code = errno.ENOSPC if "full" in self.errors.values() else errno.EIO
            raise OSError(code, os.strerror(code))

    def uncontrolled(self) -> str:
        """Return why this disk can neither lose unsynced writes nor fail; empty if it can."""
        return ""

    def why_no_power_loss(self) -> str:
        """Return why a power loss may not reach the node's data; empty if it does."""
        why = self.uncontrolled()
        return why and f"a kill instead of a power loss: {why}"

    def spared_files(self) -> list[str]:
        """Return the files that a power loss cannot reach, although it reaches the node's data."""
        return []

    def written(self) -> bool:
        """Return whether the node has ever written to this disk."""
        return self._written

    def directory(self) -> Path | None:
        """Return where the node's files are.  A journal has none."""
        return None

    def damage(self, how: str, plan: Plan, fault: str, node: int) -> str:
        """Damage a file, and return what changed.  A journal has no files."""
        return ""

    def copy(self) -> list[bytes]:
        return list(self._blocks)

    def view(self, folder: Path) -> DiskView:
        """Copy the disk into `folder`, as it is and as a power loss would leave it.  Raises OSError."""
        for copy, blocks in ((AS_IT_IS, self._blocks), (AFTER_POWER_LOSS, self._blocks[: self._synced])):
            (folder / copy).mkdir()
            (folder / copy / JOURNAL).write_text("".join(f"{_line_of(block)}\n" for block in blocks))
        size, synced_size = sum(map(len, self._blocks)), sum(map(len, self._blocks[: self._synced]))
        records = len(self._blocks) - self._synced
        lost = LostContent(JOURNAL, size, synced_size, records, size - synced_size, synced_size)
        return DiskView((AS_IT_IS, AFTER_POWER_LOSS), Undone(files=[lost] if records else []))

    def cloned_to(self, empty: Disk) -> Disk:
        """Return the disk of a twin, whose host was made with `empty`."""
        twin = deepcopy(self)
        twin.delays.clear()  # no fault would end them
        return twin

    def restore(self, copy: list[bytes]) -> bool:
        """Go back to a copy.  Return whether the disk has changed since."""
        changed, self._blocks, self._synced = copy != self._blocks, list(copy), len(copy)
        return changed

    def write(self, now: int, records: tuple[Record, ...]) -> tuple[int, int]:
        """Append records.  Return (when a sync that begins now will be complete, the mark to give to `synced`)."""
        for record in records:
            self._written = True
            data = _encode(record)
            self._blocks.append(len(data).to_bytes(4, "big") + crc32(data).to_bytes(4, "big") + data)
        self._last_sync = max(self._last_sync, now + self.sync_ns(now))
        return self._last_sync, len(self._blocks)

    def synced(self, mark: int) -> None:
        """Note that the first `mark` records are safe, because their sync has completed."""
        self._synced = max(self._synced, min(mark, len(self._blocks)))

    def crash(self, fate: str) -> Lost:
        """Lose what `fate` says: "keep", "lose-unsynced", "torn" or "wipe"."""
        before = len(self._blocks)
        if fate == "wipe":
            self._blocks.clear()
        elif fate == "lose-unsynced":
            del self._blocks[self._synced :]
        elif fate == "torn" and self._synced < before:
            last = self._synced + int(self._random.random() * (before - self._synced))
            torn = self._blocks[last]
            self._blocks[last:] = [torn[: 1 + int(self._random.random() * (len(torn) - 1))]]
        self._synced = len(self._blocks)
        return Lost(before - len(self._blocks) + (fate == "torn" and before > 0 and self._is_torn()))

    def read(self) -> list[Record]:
        """Return the records up to the first torn one.

        Remove the torn record and all after it, as a real recovery does.
        """
        records: list[Record] = []
        for block in self._blocks:
            data = block[8:]
            if (
                len(block) < 8
                or len(data) != int.from_bytes(block[:4], "big")
                or crc32(data) != int.from_bytes(block[4:8], "big")
            ):
                self.torn_found += 1
                break
            records.append(_decode(data))
        del self._blocks[len(records) :]
        self._synced = len(self._blocks)
        return records

    def _is_torn(self) -> bool:
        return _is_cut_off(self._blocks[-1] if self._blocks else b"")


def _is_cut_off(block: bytes) -> bool:
    return len(block) < 8 or len(block) - 8 != int.from_bytes(block[:4], "big")


def _line_of(block: bytes) -> str:
    if _is_cut_off(block):
        return f"torn {block!r}"
    record = _decode(block[8:])
    return f"{record.kind} {record.data!r}".lstrip()
