"""Tables whose old entries are in the archive, behind one bounded cache.

An entry goes through these states:

    unsaved   set since the last checkpoint; in memory
    saving    part of the checkpoint that the shell is writing; still in memory, because the archive may lack it
    cached    in the archive, and in memory until newer entries displace it
    archived  only in the archive; a lookup makes it cached again

The cache also remembers that a key is absent.  That stays true, because the archive gets keys only from these tables.
No entry is ever deleted.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Iterator, Mapping, MutableMapping, Sequence
from typing import Any, Generic, NamedTuple, TypeVar

import msgspec

from knhk_mesh.archive.interface import Archive, Checkpoint
from knhk_mesh.effects import Record
from knhk_mesh.errors import CheckpointDamaged

Key = TypeVar("Key")
Value = TypeVar("Value")

CACHE_BYTES = 4 << 20
ENTRY_BYTES = 100
"""What each entry counts in the cache, in addition to its encoded bytes."""
PAGE_ITEMS = 100

_NOT_LOADED: Any = object()
_ABSENT: Any = object()
_encode = msgspec.msgpack.Encoder().encode


class RecordFormat(NamedTuple, Generic[Value]):
    """How to get the key and the value of a table's entry from the data of a journal record of this `kind`."""

    kind: str
    key_of: Callable[[bytes], bytes]
    decode: Callable[[bytes], Value]


class Store:
    """Makes the tables of one node.  Without an `archive` they are dicts, and all stays in memory.

    `lengths` has the number of entries that the archive has of each table.  A table's name is one byte, and the first
    byte of its keys in the archive.
    """

    def __init__(
        self,
        archive: Archive | None = None,
        *,
        lengths: Mapping[bytes, int] = {},
        cache_bytes: int = CACHE_BYTES,
        page_items: int = PAGE_ITEMS,
    ) -> None:
        self.archive = archive
        self.page_items = page_items
        self.cached_bytes = 0
        self.lookups = 0  # in the archive
        self._archived_lengths = lengths
        self._cache_bytes = cache_bytes
        self._cached: deque[tuple[Table[Any, Any], Collection[Any], int]] = deque()  # with bytes, oldest first
        self._tables: dict[bytes, Table[Any, Any]] = {}

    def table(self, name: bytes, key: Any, value: Any, *, sets_once: bool = False) -> MutableMapping[Any, Any]:
        """A table with keys and small values of these types.

        With `sets_once`, the caller sets only keys that the table lacks, which saves a lookup.
        """
        return {} if self.archive is None else self._add(Table(self, name, key, value, sets_once=sets_once))

    def pages(self, name: bytes, key: Any, value: Any) -> MutableMapping[Any, Any]:
        """A table with large values.  Its caller must know which keys it has set, and ask for no other."""
        return {} if self.archive is None else self._add(_PageTable(self, name, key, value, sets_once=True))

    def records(
        self, name: bytes, records: RecordFormat[Value], *, sets_once: bool = False
    ) -> MutableMapping[bytes, Value]:
        """A table whose caller writes each value to the journal.  The archive then has only the record's place."""
        return {} if self.archive is None else self._add(_RecordTable(self, name, records, sets_once=sets_once))

    def _add(self, table: Table[Key, Value]) -> Table[Key, Value]:
        assert table.name not in self._tables
        table.length = table.archived = self._archived_lengths.get(table.name, 0)
        self._tables[table.name] = table
        return table

    def lengths(self) -> dict[bytes, int]:
        return {name: table.length for name, table in self._tables.items()}

    def begin_checkpoint(self, snapshot: bytes, records: Sequence[Record], first_place: int) -> Checkpoint:
        """The checkpoint with all unsaved entries.  `records` are those since the last one, from `first_place` on."""
        checkpoint = Checkpoint(snapshot, [], [])
        for table in self._tables.values():
            table.begin_saving(checkpoint, records, first_place)
        return checkpoint

    def end_checkpoint(self) -> None:
        """Call this when the archive has the checkpoint.  Its entries may then leave the memory."""
        for table in self._tables.values():
            table.end_saving()

    def cache(self, table: Table[Any, Any], keys: Collection[Any], size: int) -> None:
        """Count entries that are in memory and in the archive, and evict the oldest beyond the limit.

        `size` is that of their encoded values.  They are later evicted together, which costs less than one by one.
        """
        size += ENTRY_BYTES * len(keys)
        self._cached.append((table, keys, size))
        self.cached_bytes += size
        while self.cached_bytes > self._cache_bytes:
            oldest_table, oldest_keys, oldest_size = self._cached.popleft()
            self.cached_bytes -= oldest_size
            oldest_table.evict(oldest_keys)


class Table(MutableMapping[Key, Value]):
    """A mapping with its old entries in the archive.  Iteration reads the whole table, in no particular order."""

    def __init__(self, store: Store, name: bytes, key: Any, value: Any, *, sets_once: bool) -> None:
        assert store.archive is not None
        self.name = name
        self.length = 0
        self.archived = 0
        self._store = store
        self._archive = store.archive
        self._key_type = key
        self._decode = msgspec.msgpack.Decoder(value).decode
        self._sets_once = sets_once
        self._in_memory: dict[Key, Value] = {}
        self._unsaved: dict[Key, None] = {}
        self._saving: dict[Key, int] = {}  # key -> the bytes of its value

    def __len__(self) -> int:
        return self.length

    def __contains__(self, key: Any) -> bool:
        value = self._in_memory.get(key, _NOT_LOADED)
        if value is _NOT_LOADED:
            return self.archived > 0 and self._load(key) is not _ABSENT
        return value is not _ABSENT

    def __getitem__(self, key: Key) -> Value:
        value: Value = self._in_memory.get(key, _NOT_LOADED)
        if value is _NOT_LOADED:
            value = self._load(key)
        if value is _ABSENT:
            raise KeyError(key)
        return value

    def get(self, key: Key, default: Any = None) -> Any:
        value = self._in_memory.get(key, _NOT_LOADED)
        if value is _NOT_LOADED:
            value = self._load(key)
        return default if value is _ABSENT else value

    def __setitem__(self, key: Key, value: Value) -> None:
        if self._sets_once or key not in self:
            self.length += 1
        self._in_memory[key] = value
        self._unsaved[key] = None

    def __delitem__(self, key: Key) -> None:
        raise TypeError("a table deletes nothing")

    def __iter__(self) -> Iterator[Key]:
        decode_key = msgspec.msgpack.Decoder(self._key_type).decode
        archived = [decode_key(key[len(self.name) :]) for key in self._archive.row_keys(self.name)]
        return iter(dict.fromkeys([*archived, *self._saving, *self._unsaved]))

    def _load(self, key: Key) -> Value:
        if not self.archived:
            return _ABSENT  # type: ignore[no-any-return]
        self._store.lookups += 1
        value, size = self._read(self.name + _encode(key))
        self._in_memory[key] = value
        self._store.cache(self, (key,), size)
        return value

    def _read(self, key: bytes) -> tuple[Value, int]:
        """The value in the archive, and its bytes."""
        data = self._archive.row(key)
        return (_ABSENT, 0) if data is None else (self._decode(data), len(data))

    def evict(self, keys: Collection[Key]) -> None:
        """Drop cached entries from memory, except those that were set again since they were cached."""
        for key in keys:
            if key not in self._unsaved and key not in self._saving:
                self._in_memory.pop(key, None)

    def begin_saving(self, checkpoint: Checkpoint, records: Sequence[Record], first_place: int) -> None:
        """Add the unsaved entries to `checkpoint`."""
        checkpoint.rows.extend(self._encode_unsaved())

    def _encode_unsaved(self) -> list[tuple[bytes, bytes]]:
        assert not self._saving
        entries = []
        for key in self._unsaved:
            data = _encode(self._in_memory[key])
            entries.append((self.name + _encode(key), data))
            self._saving[key] = len(data)
        self._unsaved = {}
        return entries

    def end_saving(self) -> None:
        saved, self._saving = self._saving, {}
        if saved:
            self.archived += len(saved)
            self._store.cache(self, saved, sum(saved.values()))


class _PageTable(Table[Key, Value]):
    def _read(self, key: bytes) -> tuple[Value, int]:
        data = self._archive.page(key)
        return self._decode(data), len(data)

    def begin_saving(self, checkpoint: Checkpoint, records: Sequence[Record], first_place: int) -> None:
        checkpoint.pages.extend(self._encode_unsaved())


class _RecordTable(Table[bytes, Value]):
    def __init__(self, store: Store, name: bytes, records: RecordFormat[Value], *, sets_once: bool) -> None:
        super().__init__(store, name, bytes, int, sets_once=sets_once)
        self._records = records

    def _read(self, key: bytes) -> tuple[Value, int]:
        place = self._archive.row(key)
        if place is None:
            return _ABSENT, 0
        record = self._archive.record(self._decode(place))
        if record is None or record.kind != self._records.kind:
            raise CheckpointDamaged("it names a record that the journal lacks")
        return self._records.decode(record.data), len(record.data)

    def begin_saving(self, checkpoint: Checkpoint, records: Sequence[Record], first_place: int) -> None:
        kind, key_of, _ = self._records
        for place, record in enumerate(records, first_place):
            if record.kind == kind:
                key = key_of(record.data)
                checkpoint.rows.append((self.name + _encode(key), _encode(place)))
                self._saving[key] = len(record.data)
        self._unsaved = {}
