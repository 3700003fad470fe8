"""Infers the dependencies between transactions that append to lists and read them.

Elements are unique for each key.  So the longest read of a key is its version order, and each other read must be a
prefix of it, of which only the length is kept.  An append that no read shows comes after all reads.

Cannot see: the order among appends that no read shows.
"""

from __future__ import annotations

from collections.abc import Collection
from itertools import count, filterfalse, repeat
from typing import Any

from checkers.transactions.graph import NOBODY, RW, WR, WW, Edge
from checkers.transactions.scan import Reason, Scan, Steps, show

Elements = tuple[Any, ...]


class Key:
    __slots__ = ("follows", "forks", "name", "order", "own", "reads", "seen", "txn", "updates", "writers")

    def __init__(self, name: Any) -> None:
        self.name = name
        self.txn = NOBODY
        """The last transaction that used the key."""
        self.own: Elements = ()
        """The elements that this transaction has appended."""
        self.seen: tuple[Elements, ...] = ()
        """The different lists that it has read.  The last one has its later appends, too."""
        self.order: Elements = ()
        self.reads: list[int] = []
        """The transaction and the length of each read that is a prefix of `order`, in turns."""
        self.forks: list[tuple[int, Elements]] = []
        """The first read that is no such prefix, and the longest."""
        self.writers: dict[Any, int] = {}
        self.follows: dict[Any, Any] = {}
        """For an element, the next one that its transaction appended."""
        self.updates: dict[Elements | int, int] = {}
        """For a version, the first transaction that read it and then appended."""

    def unread(self, length: int) -> list[tuple[Any, int]]:
        """The elements that a read of this length lacks, with their writers."""
        shown = set(self.order[:length])
        return [(element, self.writers[element]) for element in filterfalse(shown.__contains__, self.writers)]

    def reader(self, length: int) -> int:
        """The first transaction that read at least so many elements."""
        return next(self.reads[at - 1] for at in range(1, len(self.reads), 2) if self.reads[at] >= length)


class ListAppend(Scan):
    WRITE = "append"

    def __init__(self, final: Collection[int] = ()) -> None:
        super().__init__(final)
        self._keys: dict[Any, Key] = {}

    def take(self, txn: int, steps: Steps) -> None:
        keys = self._keys
        for f, name, value in steps:
            key = keys.get(name) or keys.setdefault(name, Key(name))
            if f == "append":
                if value in key.writers:
                    raise self.repeated(txn, name, value)
                key.writers[value] = txn
                if key.txn == txn:
                    self._append_again(txn, key, value)
                else:
                    key.txn, key.own, key.seen = txn, (value,), ()
                continue
            if f != "r":
                raise self.malformed(self.line(txn), steps)
            if type(value) is not tuple:
                value = self._listed(txn, name, value)
            length, known = len(value), len(key.order)
            if length > known and value[:known] == key.order:
                key.order = value
                key.reads += txn, length
            elif value == key.order[:length]:
                key.reads += txn, length
            elif not key.forks or length > len(key.forks[-1][1]):
                key.forks[1:] = [(txn, value)]
            if key.txn == txn:
                self._read_again(txn, key, value)
            else:
                key.txn, key.own, key.seen = txn, (), (value,)

    def _listed(self, txn: int, name: Any, value: Any) -> Elements:
        if value is not None and not isinstance(value, list | tuple):
            raise ValueError(f"line {self.line(txn)}: the read of key {show(name)} is {show(value)}, and not a list")
        return tuple(value or ())

    def _append_again(self, txn: int, key: Key, value: Any) -> None:
        """The transaction has used this key before."""
        if key.own:
            key.follows[key.own[-1]] = value
        key.own += (value,)
        if not key.seen:
            return
        for read in key.seen:
            if value in read:
                self.report_read("future-read", txn, key.name, read, f"it appended {show(value)} only later")
        if len(key.own) == 1:
            version = len(read) if read == key.order[: len(read)] else read
            if (first := key.updates.setdefault(version, txn)) != txn:
                self.report_lost_update(key.name, read, first, txn)
        key.seen = (*key.seen[:-1], (*read, value))

    def _read_again(self, txn: int, key: Key, value: Elements) -> None:
        own, seen = key.own, key.seen
        if own and value[-len(own) :] != own:
            if self.wants("unseen-own-write"):
                self.report_read("unseen-own-write", txn, key.name, value, f"it had appended {show(own)}")
        elif seen and value == seen[-1]:
            return
        elif seen and self.wants("internal"):
            self.report_read("internal", txn, key.name, value, f"its earlier steps imply {show(seen[-1])}")
        key.seen += (value,)

    def infer(self, order: int) -> None:
        for key in self._keys.values():
            try:
                writers = list(map(key.writers.get, key.order, repeat(NOBODY)))
                unique = len(set(key.order)) == len(writers)
                if writers and (min(writers) <= NOBODY or not unique):
                    self._elements(key.reader(len(writers)), key, key.order)
                    writers = [max(writer, NOBODY) for writer in writers]
                for txn, value in key.forks[-1:]:
                    self._elements(txn, key, value)
            except TypeError:
                raise ValueError(f"key {show(key.name)}: the elements of a list are numbers or strings") from None
            if key.forks:
                txn, value = key.forks[0]
                other = key.reader(len(writers))
                problem = f"line {self.line(other)} read it as {show(key.order)}"
                self.report_read("incompatible-order", txn, key.name, value, problem, other)
            elif unique and key.reads:  # without one version order, a key proves no edge
                self._edges(key, writers)
                self._own_order(key, writers)
                self._lost(key)

    def _elements(self, txn: int, key: Key, value: Elements) -> None:
        """Check the elements of one read.  The longest read of a key stands for its prefixes."""
        if len(set(value)) < len(value):
            self.report_read("duplicate-elements", txn, key.name, value, "each element was appended at most once")
        failed = NOBODY
        for element in value:
            writer = key.writers.get(element, NOBODY)
            if writer == NOBODY:
                self.report_read("garbage-read", txn, key.name, value, f"no transaction appended {show(element)}")
            elif writer < 0:
                failed = -writer
                problem = f"{show(element)} is from line {self.line(failed)}, which failed"
                self.report_read("G1a", txn, key.name, value, problem, failed)
            elif failed and self.ok(writer):
                message = f"line {self.line(writer)} appended to key {show(key.name)} after line {self.line(failed)}"
                self.report("dirty-update", f"{message}, which failed", key.name, writer, failed, txn)
                failed = NOBODY

    def _edges(self, key: Key, writers: list[int]) -> None:
        readers, lengths, committed = key.reads[::2], key.reads[1::2], list(filter(None, writers))
        versions = [NOBODY, *writers, NOBODY]
        self.graph.add(WW, committed[:-1], committed[1:], key)
        self.graph.add(WR, [versions[length] for length in lengths], readers, key)
        self.graph.add(RW, readers, [versions[length + 1] for length in lengths], key)
        if unread := [writer for _, writer in key.unread(len(writers)) if writer > 0]:
            self.graph.add(WW, (committed[-1:] or [NOBODY]) * len(unread), unread, key)
            last = [reader for reader, length in zip(readers, lengths, strict=True) if length == len(writers)]
            self.add_misses(key.name, last, unread, key)

    def _own_order(self, key: Key, writers: list[int]) -> None:
        """Check the elements of transactions that appended to the key more than once."""
        if not key.follows:
            return
        ends = dict(zip(key.order, count(1)))
        inner = set()
        for element, following in key.follows.items():
            inner.add(ends.get(element))
            if following in ends and ends[following] < ends.get(element, len(ends) + 1):
                reader, writer = key.reader(len(ends)), abs(key.writers[element])
                problem = f"line {self.line(writer)} appended {show(element)} before {show(following)}"
                self.report_read("reordered-appends", reader, key.name, key.order, problem, writer)
        if inner.isdisjoint(key.reads[1::2]):
            return
        for reader, length in zip(key.reads[::2], key.reads[1::2], strict=True):
            if length in inner and (writer := writers[length - 1]) not in (reader, NOBODY):
                problem = f"line {self.line(writer)} went on to append more"
                self.report_read("G1b", reader, key.name, key.order[:length], problem, writer)

    def _lost(self, key: Key) -> None:
        """A final read must show what was acknowledged before it.  Another read may be stale, if some read is not."""
        reader, length, known = key.reads[-2], key.reads[-1], len(key.order)
        if self.final:
            reads = zip(key.reads[1::2], key.reads[::2], strict=True)
            finals = [read for read in reads if self.line(read[1]) in self.final]
            if finals:
                length, reader = max(finals)
                known = length
        for element, writer in key.unread(known):
            if writer <= self.past(reader) and self.ok(writer):
                self.report_lost(key.name, element, writer, reader, key.order[:length])

    def explain(self, edge: Edge) -> Reason:
        key: Key = edge.about
        a, b, name = self.line(edge.source), self.line(edge.target), f"key {show(key.name)}"
        writers = [key.writers.get(element) for element in key.order]
        ends = dict(zip(key.order, count(1)))
        reader = edge.target if edge.kind == WR else edge.source
        lengths = [length for txn, length in zip(key.reads[::2], key.reads[1::2], strict=True) if txn == reader]
        if edge.kind == WR:
            length = next(length for length in lengths if length and writers[length - 1] == edge.source)
            element = show(key.order[length - 1])
            return Reason(key.name, f"line {a} appended {element} to {name}, and line {b} read that")
        length = writers.index(edge.source) + 1 if edge.kind == WW else min(lengths)
        later = next(
            element
            for element, writer in key.writers.items()
            if writer == edge.target and ends.get(element, len(ends) + 1) > length
        )
        if edge.kind == RW:
            read = f"line {a} read {name} as {show(key.order[:length])}"
            return Reason(key.name, f"{read}, without the {show(later)} that line {b} appended")
        witness = key.reader(ends.get(later, len(ends)))
        proof = f"line {self.line(witness)} read {'both' if later in ends else 'only the first'}"
        first = f"line {a} appended {show(key.order[length - 1])} to {name}"
        return Reason(key.name, f"{first} before line {b} appended {show(later)}, as {proof}", [witness])
