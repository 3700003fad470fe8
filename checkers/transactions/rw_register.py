"""Infers the dependencies between transactions that write and read registers.

Values are unique for each key, so a read names its writer: that is a wr edge.  A write hides the version before it, so
the version order is known only in part.  This module has the part that holds under every model.  A version precedes a
write in these cases, since the opposite order would be a G0 or G1c:
- it is the initial null;
- the writing transaction had read it;
- an earlier transaction of the same process had read or written it, in a model with that order;
- any transaction had read or written it before the writer began, in a model with real time.
Each reader of the version gets an rw edge to such a writer.  A ww edge would only repeat a path that the graph has.

`take` sees each transaction once, and notes the second and third case.  `infer` adds the first and the last case, which
need the whole history.  Snapshot isolation and serializability imply further orders: see strong_models.py.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Collection, Iterator
from typing import Any, NamedTuple

from checkers.transactions.graph import NOBODY, WR, Edge
from checkers.transactions.scan import NullWrite, Reason, Scan, Steps, show
from checkers.transactions.windows import Version

NO_ORDER, PROCESS_ORDER, REAL_TIME = range(3)


class Key:
    """A version is named by its value.  A writer is negative if it failed."""

    __slots__ = ("first_updaters", "intermediate", "last_read", "name", "readers", "sessions", "successors", "writers")

    def __init__(self, name: Any) -> None:
        self.name = name
        self.writers: dict[Any, int] = {}
        self.readers: dict[Any, list[int]] = {}
        self.intermediate: set[Any] = set()
        """The values that their own transaction overwrote."""
        self.first_updaters: dict[Any, int] = {}
        """For a version, the first transaction that read it and then wrote."""
        self.sessions: dict[Any, list[tuple[Any, int]]] = {}
        """For a process, the versions that it has used since its last write, each with its transaction."""
        self.successors: dict[tuple[Any, int], dict[int, int]] = {}
        """For a version and an order, the writers that this order puts after the version, each with its witness."""
        self.last_read: tuple[int, Any] | None = None
        """The reader and the version."""

    def is_installed(self, value: Any) -> bool:
        """Whether other transactions may read the value."""
        return self.writers.get(value, NOBODY) > NOBODY and value not in self.intermediate

    def installed_by(self, writer: int) -> Any:
        return next(value for value, txn in self.writers.items() if txn == writer and value not in self.intermediate)


class Overwritten(NamedTuple):
    """What an rw edge is about.  A writer's witness is the transaction that had used the version before that writer."""

    key: Key
    version: Any
    witnesses: dict[int, int]


class RwRegister(Scan):
    WRITE = "w"

    def __init__(self, final: Collection[int] = ()) -> None:
        super().__init__(final)
        self._keys: dict[Any, Key] = {}
        self._confirmed_by: dict[int, int] = {}
        """For a transaction that timed out, the first one that read from it."""

    def take(self, txn: int, steps: Steps) -> None:
        read: dict[Key, list[Any]] = {}  # only the reads before the transaction's own write
        written: dict[Key, Any] = {}
        for f, name, value in steps:
            key = self._keys.get(name)
            if key is None:
                key = self._keys[name] = Key(name)
            if f == "w":
                self._take_write(txn, key, value, read, written)
            elif f != "r":
                raise self.malformed(self.line(txn), steps)
            elif key not in written:
                self._take_read(txn, key, value, read.setdefault(key, []))
            elif value != written[key]:
                self.report_read("unseen-own-write", txn, name, value, f"it had written {show(written[key])}")
        has_failed = txn < 0
        if has_failed:
            return
        for key, value in written.items():
            self._note_predecessors(txn, key, value, read.get(key, []))
        for key, versions in read.items():
            if key not in written:
                self._note_in_session(txn, key, versions)

    def _take_write(self, txn: int, key: Key, value: Any, read: dict[Key, list[Any]], written: dict[Key, Any]) -> None:
        if value is None:
            problem = "a read of null then does not tell its writer; let each delete write a value of its own"
            raise NullWrite(f"{self.name(abs(txn))}: writes null to key {show(key.name)}, and {problem}")
        if value in key.writers:
            raise self.repeated(txn, key.name, value)
        if key in written:
            key.intermediate.add(written[key])
        if value in read.get(key, ()):
            self.report_read("future-read", txn, key.name, value, "it wrote that only later")
        key.writers[value] = txn
        written[key] = value

    def _take_read(self, txn: int, key: Key, value: Any, read_before: list[Any]) -> None:
        if value in read_before:
            return
        if read_before:
            earlier_read = self.show_version(key.name, read_before[-1])
            self.report_read("internal", txn, key.name, value, f"it had read {earlier_read}")
        read_before.append(value)
        key.readers.setdefault(value, []).append(txn)
        key.last_read = txn, value

    def _note_predecessors(self, txn: int, key: Key, value: Any, read: list[Any]) -> None:
        """Note the versions that the transaction, or its process, had used before it wrote `value`."""
        if read:
            first_updater = key.first_updaters.setdefault(read[-1], txn)
            if first_updater != txn:
                self.report_lost_update(key.name, read[-1], first_updater, txn)
        for version in read:
            key.successors.setdefault((version, NO_ORDER), {})[txn] = txn
        process = self.process(txn)
        for version, user in key.sessions.get(process, ()):
            if user <= self.earlier(txn):
                key.successors.setdefault((version, PROCESS_ORDER), {}).setdefault(txn, user)
        if self.ok(txn):
            key.sessions[process] = [(value, txn)]

    def _note_in_session(self, txn: int, key: Key, read: list[Any]) -> None:
        used = key.sessions.setdefault(self.process(txn), [])
        for version in read:
            if not used or used[-1][0] != version:
                used.append((version, txn))

    def infer(self, order: int) -> None:
        for key in self._keys.values():
            for version, readers in key.readers.items():
                if version is not None:
                    self._add_reads(key, version, readers)
        for key in self._keys.values():
            for version, witnesses, needed_order in self._overwrites(key, order):
                about = Overwritten(key, version, witnesses)
                self.graph.add_misses(key.readers[version], list(witnesses), about, needed_order)
            if key.last_read:
                self._find_lost_write(key, *key.last_read)
            key.sessions, key.successors, key.first_updaters = {}, {}, {}  # the graph needs their memory

    def _add_reads(self, key: Key, version: Any, readers: list[int]) -> None:
        writer = key.writers.get(version, NOBODY)
        if writer == NOBODY:
            self.report_read("garbage-read", readers[0], key.name, version, "no transaction wrote that")
        elif writer < 0:
            problem = f"that is from {self.name(-writer)}, which failed"
            self.report_read("G1a", readers[0], key.name, version, problem, -writer)
        elif version not in key.intermediate:
            self.graph.add(WR, [writer] * len(readers), readers, key)
            if not self.ok(writer):
                self._confirmed_by[writer] = min(readers[0], self._confirmed_by.get(writer, readers[0]))
        elif others := [reader for reader in readers if reader != writer]:
            problem = f"{self.name(writer)} went on to overwrite that"
            self.report_read("G1b", others[0], key.name, version, problem, writer)

    def _overwrites(self, key: Key, order: int) -> Iterator[tuple[Any, dict[int, int], int]]:
        """Yield a version that was read, later writers with their witnesses, and the order that proves this."""
        writers = sorted({writer for writer in key.writers.values() if writer > 0})
        if None in key.readers:
            yield None, dict.fromkeys(writers, NOBODY), NO_ORDER
        for (version, needed_order), witnesses in key.successors.items():
            if needed_order <= order and version in key.readers and key.is_installed(version):
                witnesses.pop(key.writers[version], None)  # it may have read its own future
                yield version, witnesses, needed_order
        if order < REAL_TIME:
            return
        committed = sorted(filter(self._committed_by, writers), key=self.past)
        for version in filter(key.is_installed, key.readers):
            witness = self._first_user(key, version)
            if later := self._next_writers(committed, witness, key.writers[version]):
                yield version, dict.fromkeys(later, witness), REAL_TIME

    def _next_writers(self, writers_by_begin: list[int], witness: int, own_writer: int) -> list[int]:
        """Return the first writers that began after the witness had ended.  Real time leads from them to the rest."""
        found = []
        first_to_end = self.count + 1
        for place in range(bisect_left(writers_by_begin, witness, key=self.past), len(writers_by_begin)):
            writer = writers_by_begin[place]
            if self.past(writer) >= first_to_end:
                break
            if writer == own_writer:
                continue
            found.append(writer)
            first_to_end = min(first_to_end, self._committed_by(writer))
        return found

    def _committed_by(self, writer: int) -> int:
        """The first transaction whose answer shows that the writer had committed, or NOBODY."""
        return writer if self.ok(writer) else self._confirmed_by.get(writer, NOBODY)

    def _first_user(self, key: Key, version: Any) -> int:
        """The first acknowledged transaction that wrote or read a version which has a reader."""
        writer, first_reader = key.writers[version], key.readers[version][0]
        return min(writer, first_reader) if self.ok(writer) else first_reader

    def _find_lost_write(self, key: Key, reader: int, version: Any) -> None:
        """A final read must show what was acknowledged before it.  Another read may be stale, if some read is not."""
        if version is None:
            first_user = NOBODY
        elif key.writers.get(version, NOBODY) > NOBODY:
            first_user = self._first_user(key, version)
        else:
            return
        is_final = self.line(reader) in self.final
        for value, writer in key.writers.items():
            if value == version or value in key.intermediate or not self.ok(writer):
                continue
            if value in key.readers and not is_final:
                continue
            began_after_version = self.ended_before(first_user, writer)
            ended_before_read = self.ended_before(writer, reader)
            if began_after_version and ended_before_read:
                self.report_lost(key.name, value, writer, reader, version)
                return

    def versions(self) -> Iterator[Version]:
        """Yield the versions of committed transactions.  Call `infer` first."""
        for key in self._keys.values():
            if None in key.readers:
                yield Version(key.name, None, NOBODY, key.readers[None])
            for value, writer in key.writers.items():
                if key.is_installed(value) and self._committed_by(writer):
                    yield Version(key.name, value, writer, key.readers.get(value, []))

    def explain(self, edge: Edge) -> Reason:
        source, target = self.name(edge.source), self.name(edge.target)
        if edge.kind == WR:
            key: Key = edge.about
            value = show(key.installed_by(edge.source))
            return Reason(key.name, f"{source} wrote {value} to key {show(key.name)}, and {target} read that")
        key, version, witnesses = edge.about
        read = f"{source} read key {show(key.name)} as {self.show_version(key.name, version)}"
        sentence = f"{read}, which {target} overwrote with {show(key.installed_by(edge.target))}"
        if version is None:
            return Reason(key.name, sentence)
        witness, writer = witnesses[edge.target], key.writers[version]
        if edge.order == NO_ORDER:
            sentence += " after reading it"
        else:
            used = "wrote" if witness == writer else "read"
            sentence += f", as {self.name(witness)} {used} {show(version)} before {target} began"
        return Reason(key.name, sentence, [writer, witness])
