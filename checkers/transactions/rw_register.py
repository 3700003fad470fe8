"""Infers the dependencies between transactions that write and read registers.

Values are unique for each key, so a read names its writer.  A write hides the version before it, so the version order
is known only in part.  A version precedes a write in these cases, since the opposite order would be a G0 or G1c:
- it is the initial null;
- the writing transaction had read it;
- an earlier transaction of the same process had read or written it, in a model with that order;
- any transaction had read or written it before the writer began, in a model with real time.
Each reader of the version gets an rw edge to such a writer.  A ww edge would only repeat edges that the graph has.

Cannot see: anomalies that need the order of two writes which none of these cases relates.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Collection, Iterator
from typing import Any, NamedTuple

from checkers.transactions.graph import NOBODY, WR, Edge
from checkers.transactions.scan import Reason, Scan, Steps, show


class Key:
    __slots__ = ("inner", "last", "name", "readers", "sessions", "successors", "updates", "writers")

    def __init__(self, name: Any) -> None:
        self.name = name
        self.writers: dict[Any, int] = {}
        self.readers: dict[Any, list[int]] = {}
        self.inner: set[Any] = set()
        """The values that their own transaction overwrote."""
        self.updates: dict[Any, int] = {}
        """For a version, the first transaction that read it and then wrote."""
        self.sessions: dict[Any, list[tuple[Any, int]]] = {}
        """For a process, the versions that it has used since its last write, each with its transaction."""
        self.successors: list[tuple[Any, int, int, int]] = []
        """A version, a later writer, the order that proves this, and the transaction that had used the version."""
        self.last: tuple[int, Any] | None = None
        """The last read."""


class Overwritten(NamedTuple):
    key: Key
    version: Any
    witness: int


class RwRegister(Scan):
    WRITE = "w"

    def __init__(self, final: Collection[int] = ()) -> None:
        super().__init__(final)
        self._keys: dict[Any, Key] = {}

    def take(self, txn: int, steps: Steps) -> None:
        read: dict[Key, list[Any]] = {}
        written: dict[Key, Any] = {}
        for f, name, value in steps:
            key = self._keys.get(name) or self._keys.setdefault(name, Key(name))
            if f == "w":
                if value is None or value in key.writers:
                    raise self.repeated(txn, name, value)
                if key in written:
                    key.inner.add(written[key])
                if value in read.get(key, ()):
                    self.report_read("future-read", txn, name, value, "it wrote that only later")
                key.writers[value], written[key] = txn, value
            elif f != "r":
                raise self.malformed(self.line(txn), steps)
            elif key in written:
                if value != written[key]:
                    self.report_read("unseen-own-write", txn, name, value, f"it had written {show(written[key])}")
            elif value not in (versions := read.setdefault(key, [])):
                if versions:
                    self.report_read("internal", txn, name, value, f"it had read {show(versions[-1])}")
                versions.append(value)
                key.readers.setdefault(value, []).append(txn)
                key.last = txn, value
        if txn > 0:
            self._relate(txn, read, written)

    def _relate(self, txn: int, read: dict[Key, list[Any]], written: dict[Key, Any]) -> None:
        process, earlier = self.process(txn), self.earlier(txn)
        for key, value in written.items():
            versions = read.get(key, ())
            if versions and (first := key.updates.setdefault(versions[-1], txn)) != txn:
                self.report_lost_update(key.name, versions[-1], first, txn)
            key.successors += [(version, txn, 0, txn) for version in versions]
            key.successors += [(old, txn, 1, user) for old, user in key.sessions.get(process, ()) if user <= earlier]
            if self.ok(txn):
                key.sessions[process] = [(value, txn)]
        for key, versions in read.items():
            if key not in written:
                used = key.sessions.setdefault(process, [])
                used += [(version, txn) for version in versions if not used or used[-1][0] != version]

    def infer(self, order: int) -> None:
        for key in self._keys.values():
            for version, readers in key.readers.items():
                if version is not None:
                    self._read(key, version, readers)
            for version, writers, level, witness in self._overwrites(key, order):
                about = Overwritten(key, version, witness)
                self.add_misses(key.name, key.readers[version], writers, about, level)
            if key.last:
                self._lost(key, *key.last)
            key.readers, key.sessions, key.successors, key.updates = {}, {}, [], {}  # the graph needs their memory

    def _read(self, key: Key, version: Any, readers: list[int]) -> None:
        writer = key.writers.get(version, NOBODY)
        if writer == NOBODY:
            self.report_read("garbage-read", readers[0], key.name, version, "no transaction wrote that")
        elif writer < 0:
            problem = f"that is from line {self.line(-writer)}, which failed"
            self.report_read("G1a", readers[0], key.name, version, problem, -writer)
        elif version not in key.inner:
            self.graph.add(WR, [writer] * len(readers), readers, key)
        elif others := [reader for reader in readers if reader != writer]:
            problem = f"line {self.line(writer)} went on to overwrite that"
            self.report_read("G1b", others[0], key.name, version, problem, writer)

    def _first_user(self, key: Key, version: Any) -> int:
        """The first acknowledged transaction that wrote or read a version which has a reader."""
        writer, reader = key.writers[version], key.readers[version][0]
        return min(writer, reader) if self.ok(writer) else reader

    def _overwrites(self, key: Key, order: int) -> Iterator[tuple[Any, list[int], int, int]]:
        """Yield a version that was read, later writers, the order that proves this, and its witness."""
        writers = sorted({writer for writer in key.writers.values() if writer > 0})
        if None in key.readers:
            yield None, writers, 0, NOBODY
        installed = {old: None for old in key.readers if key.writers.get(old, NOBODY) > 0 and old not in key.inner}
        for version, writer, level, witness in key.successors:
            if level <= order and version in installed and writer != key.writers[version]:
                yield version, [writer], level, witness
        if order < 2:
            return
        writers.sort(key=self.past)
        pasts = list(map(self.past, writers))
        for version in installed:
            witness, ended, later = self._first_user(key, version), self.count + 1, []
            for at in range(bisect_left(pasts, witness), len(writers)):
                if pasts[at] >= ended:  # real time leads from a writer in `later` to all the rest
                    break
                if writers[at] != key.writers[version]:
                    later.append(writers[at])
                    ended = min(ended, writers[at]) if self.ok(writers[at]) else ended
            if later:
                yield version, later, 2, witness

    def _lost(self, key: Key, reader: int, version: Any) -> None:
        """A final read must show what was acknowledged before it.  Another read may be stale, if some read is not."""
        if version is not None and key.writers.get(version, NOBODY) <= 0:
            return
        since = NOBODY if version is None else self._first_user(key, version)
        past, final = self.past(reader), self.line(reader) in self.final
        for value, writer in key.writers.items():
            hidden = value != version and value not in key.inner and (final or value not in key.readers)
            if hidden and writer <= past and self.ok(writer) and self.past(writer) >= since:
                self.report_lost(key.name, value, writer, reader, version)
                return

    def explain(self, edge: Edge) -> Reason:
        a, b = self.line(edge.source), self.line(edge.target)
        key: Key = edge.about if edge.kind == WR else edge.about.key
        writer = edge.source if edge.kind == WR else edge.target
        value = show(next(value for value, txn in key.writers.items() if txn == writer and value not in key.inner))
        if edge.kind == WR:
            return Reason(key.name, f"line {a} wrote {value} to key {show(key.name)}, and line {b} read that")
        _, version, witness = edge.about
        sentence = f"line {a} read key {show(key.name)} as {show(version)}, which line {b} overwrote with {value}"
        if version is None:
            return Reason(key.name, sentence)
        if edge.order:
            how = "wrote" if witness == key.writers[version] else "read"
            sentence += f", as line {self.line(witness)} {how} {show(version)} before line {b} began"
        else:
            sentence += " after reading it"
        return Reason(key.name, sentence, [key.writers[version], witness])
