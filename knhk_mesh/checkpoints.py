"""Checkpoints: they keep a node's memory and its start in proportion to its live state, and not to its history.

A checkpoint has a *snapshot* of all that stays in memory, such as the objects and the branch heads, and the number of
journal records that led to it.  It also has the new entries of the tables (`archive`).  A start loads the snapshot, and
replays only the later records.

    1. `take`     compacts the objects, and encodes the checkpoint
    2. `take`     returns it once its records are durable, so a checkpoint is never ahead of the journal
    3. the shell  writes it in one transaction
    4. `saved`    lets its entries leave the memory

The journal stays whole, and is the only source of truth.  So the power may fail at any step, and a checkpoint may be
lost or damaged: the next start then replays more.  A checkpoint changes no frame that the node sends.

A checkpoint is due when the journal has grown by `checkpoint_bytes`, or by the size of the last snapshot if that is
more.  So the cost for each write does not grow with the objects.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from zlib import crc32

import msgspec

from knhk_mesh.archive.interface import Archive, Checkpoint
from knhk_mesh.archive.tables import PAGE_ITEMS, Store
from knhk_mesh.config import NodeConfig
from knhk_mesh.effects import Record
from knhk_mesh.errors import ConfigError
from knhk_mesh.identity import AgentId
from knhk_mesh.journal_summary import JournalSummary
from knhk_mesh.ledger.replica import Replica, ReplicaSnapshot

CHECKPOINT_FORMAT = 1
KNOWN_RECORDS = ("incarnation", "commit", "enrolled", "vote", "certificate", "peer", "forgotten", "roster", "voters")
PAGE_BYTES = 4096


class Basis(msgspec.Struct, frozen=True):
    """What a checkpoint depends on beside the journal.  A node without a roster, for example, loads no votes."""

    format: int
    agent: AgentId
    network: str
    has_roster: bool
    page_items: int


class Snapshot(msgspec.Struct, frozen=True):
    """A node after so many `records` of its journal, of which the last has `last_checksum`."""

    basis: Basis
    records: int
    last_checksum: int
    journal_bytes: int
    lengths: dict[bytes, int]
    summary: list[Record]
    replica: ReplicaSnapshot


class Checkpoints:
    """Follows the journal of one node, and makes its checkpoints.  Without an `archive` it makes none.

    `records` and `journal_bytes` count the whole journal.  `snapshot` is the one to start from, until `replay` ends.
    """

    def __init__(self, config: NodeConfig, agent: AgentId, archive: Archive | None) -> None:
        self._archive = archive
        self._interval_bytes = self._due_bytes = config.checkpoint_bytes
        # Tiny intervals get tiny pages, so that a short simulated run fills several.
        page_items = max(2, min(PAGE_ITEMS, config.checkpoint_bytes // PAGE_BYTES))
        self._basis = Basis(CHECKPOINT_FORMAT, agent, config.network, config.roster is not None, page_items)
        self.snapshot = snapshot = None if archive is None else self._usable_snapshot(archive)
        self.records = snapshot.records if snapshot else 0
        self.journal_bytes = snapshot.journal_bytes if snapshot else 0
        self.summary = JournalSummary(snapshot.summary if snapshot else ())
        lengths = snapshot.lengths if snapshot else {}
        self.store = Store(archive, lengths=lengths, cache_bytes=config.cache_bytes, page_items=page_items)
        self.replayed_bytes = 0
        self.count = 0
        self._new: list[Record] = []  # since the last checkpoint
        self._new_bytes = 0
        self._waiting: tuple[int, Checkpoint] | None = None  # with the token of its last records
        self._is_saving = False

    def _usable_snapshot(self, archive: Archive) -> Snapshot | None:
        data = archive.snapshot()
        if data is None:
            return None
        try:
            snapshot = msgspec.msgpack.decode(data, type=Snapshot)
        except msgspec.DecodeError:
            archive.discard("it has another format")
            return None
        if snapshot.basis != self._basis:
            archive.discard("it was made with another configuration")
            return None
        last = archive.record(snapshot.records - 1)
        if last is None or crc32(last.data) != snapshot.last_checksum:  # the journal is an older copy, for example
            archive.discard("it does not fit the journal")
            return None
        self._due_bytes = max(self._interval_bytes, len(data))
        return snapshot

    def records_before(self, count: int) -> Iterator[Record]:
        """The last `count` records that the snapshot covers.  Call it before `replay`."""
        if self._archive is None:
            return iter(())
        first = max(0, self.records - count)
        return islice(self._archive.records_from(first), self.records - first)

    def replay(self, records: Iterable[Record], replica: Replica) -> Iterator[tuple[int, list[Record]]]:
        """Yield the records after the snapshot in batches, each with its first place.  Raises ConfigError.

        With an archive they are read from there, and not from `records`.  A checkpoint follows each full batch, so a
        journal of any length needs little memory, and a start that is killed goes on where it was.
        """
        self.snapshot = None
        batch: list[Record] = []
        batch_bytes = 0
        for record in records if self._archive is None else self._archive.records_from(self.records):
            if record.kind not in KNOWN_RECORDS:
                raise ConfigError(f'journal record {self.records + len(batch)} is of unknown kind "{record.kind}"')
            batch.append(record)
            batch_bytes += len(record.data)
            self.replayed_bytes += len(record.data)
            if batch_bytes < self._due_bytes:
                continue
            yield self.records, batch
            self.written(batch)
            batch, batch_bytes = [], 0
            if self._archive is not None:
                self._archive.save(self._make(replica))
                self.saved()
        yield self.records, batch
        self.written(batch)

    def written(self, records: Sequence[Record]) -> None:
        """Take the journal's next records, after the node has applied them.  Raises ConfigError for a malformed one."""
        size = 0
        for place, record in enumerate(records, self.records):
            size += len(record.data)
            if record.kind == "commit":
                continue
            try:
                self.summary.add(record)
            except ValueError as error:
                raise ConfigError(f"journal record {place} is no {record.kind} record: {error}") from None
        self.records += len(records)
        self.journal_bytes += size
        if self._archive is not None:
            self._new += records
            self._new_bytes += size

    def take(self, replica: Replica, *, written: int, durable: int) -> Checkpoint | None:
        """The checkpoint to write now, if any.  `written` and `durable` are the newest tokens of Persist effects."""
        if not self._is_saving and self._new_bytes >= self._due_bytes:
            self._waiting = written, self._make(replica)
        if self._waiting is None or self._waiting[0] > durable:
            return None
        (_, checkpoint), self._waiting = self._waiting, None
        return checkpoint

    def saved(self) -> None:
        """Call this when the archive has the checkpoint from `take`."""
        self._is_saving = False
        self.count += 1
        self.store.end_checkpoint()

    def _make(self, replica: Replica) -> Checkpoint:
        replica.state.compact()  # first, because it adds entries to a table
        snapshot = Snapshot(
            basis=self._basis,
            records=self.records,
            last_checksum=crc32(self._new[-1].data),
            journal_bytes=self.journal_bytes,
            lengths=self.store.lengths(),
            summary=self.summary.records(),
            replica=replica.snapshot(),
        )
        data = msgspec.msgpack.encode(snapshot)
        checkpoint = self.store.begin_checkpoint(data, self._new, self.records - len(self._new))
        self._new, self._new_bytes = [], 0
        self._due_bytes = max(self._interval_bytes, len(data))
        self._is_saving = True
        return checkpoint
