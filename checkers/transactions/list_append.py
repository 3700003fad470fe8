"""Infers the dependencies between transactions that append to lists and read them, as Elle does (VLDB 2020).

Theory of operation.  Elements are unique for each key, so each element names its writer.  A list only grows, so the
longest read of a key is its version order, and each other read must be a prefix of it.  Version n is the prefix of
length n.  So `take` keeps only the longest read of each key, and the length of each other read.

`infer` then adds the edges of each key:
- ww from the writer of each version to the writer of the next one;
- wr from the writer of a version to each of its readers;
- rw from each reader of a version to the writer of the next one.
An append that no read shows comes after the last version.  A read that is no prefix is a fork.  A fork is an anomaly,
and leaves its key without a version order and without edges.

A transaction that uses a key twice must also agree with itself.  `take` checks that at once.

The work is linear in the size of the history.  Cannot see: the order among appends that no read shows.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Collection, Iterator
from itertools import count, filterfalse, repeat
from typing import Any

from checkers.transactions.graph import NOBODY, RW, WR, WW, Edge
from checkers.transactions.scan import Reason, Scan, Steps, show
from checkers.words import times

Elements = tuple[Any, ...]
Append = tuple[Any, int]
"""An element and its writer."""
FEW_APPENDS = 4
"""After so many appends to a list that it has read, a transaction is worth a set of the list's elements."""


class Key:
    __slots__ = (
        *("name", "order", "reads", "forks", "writers", "follows", "updates"),
        *("txn", "appended", "last_read", "appended_before_read", "shown"),
    )

    def __init__(self, name: Any) -> None:
        self.name = name
        self.order: Elements = ()
        """The longest read that is no fork."""
        self.reads: list[int] = []
        """The transaction and the length of each read that is a prefix of `order`, in turns.  Pairs cost memory."""
        self.forks: list[tuple[int, Elements]] = []
        """The first read that is no such prefix, and the longest."""
        self.writers: dict[Any, int] = {}
        """For an element, its transaction.  The number is negative if the transaction failed."""
        self.follows: dict[Any, Any] = {}
        """For an element, the next one that its transaction appended."""
        self.updates: dict[Elements | int, int] = {}
        """For a version, the first transaction that read it and then appended."""

        # The rest is about one transaction.  An own object for each would make a check a tenth slower.
        self.txn = NOBODY
        """The last transaction that used the key."""
        self.appended: list[Any] = []
        self.last_read: Elements | None = None
        """If this is None, the next two fields are stale."""
        self.appended_before_read = 0
        self.shown: Elements | set[Any] = ()
        """The elements that its reads have shown before it appended them, if ever."""

    def readers_and_lengths(self) -> Iterator[tuple[int, int]]:
        return zip(self.reads[::2], self.reads[1::2], strict=True)

    def unread(self, length: int) -> list[Append]:
        """The elements that a read of this length lacks, with their writers."""
        shown = set(self.order[:length])
        return [(element, self.writers[element]) for element in filterfalse(shown.__contains__, self.writers)]

    def longest_reader(self) -> int:
        """The first transaction that read all of `order`."""
        return next(reader for reader, length in self.readers_and_lengths() if length == len(self.order))

    def versions(self) -> dict[Any, int]:
        """For an element that was read, the version that ends with it."""
        return dict(zip(self.order, count(1)))


class KeyIndex:
    """The appends and reads of a key by transaction.  A cycle may have thousands of edges from one key."""

    def __init__(self, key: Key) -> None:
        self.versions = key.versions()
        self.appended: dict[int, list[Any]] = {}
        for element, writer in key.writers.items():
            self.appended.setdefault(writer, []).append(element)
        self.lengths_read: dict[int, list[int]] = {}
        self._records: list[tuple[int, int]] = []  # length and reader of each read that was the longest so far
        for reader, length in key.readers_and_lengths():
            self.lengths_read.setdefault(reader, []).append(length)
            if not self._records or length > self._records[-1][0]:
                self._records.append((length, reader))

    def first_reader(self, length: int) -> int:
        """The first transaction that read at least so many elements."""
        _, reader = self._records[bisect_left(self._records, (length, NOBODY))]
        return reader

    def first_append_after(self, writer: int, length: int) -> Any:
        """The writer's first element that a read of this length lacks."""
        return next(element for element in self.appended[writer] if self.versions.get(element, length + 1) > length)


class ListAppend(Scan):
    WRITE = "append"

    def __init__(self, final: Collection[int] = ()) -> None:
        super().__init__(final)
        self._keys: dict[Any, Key] = {}
        self._indexes: dict[Key, KeyIndex] = {}

    def take(self, txn: int, steps: Steps) -> None:
        keys = self._keys
        for f, name, value in steps:
            key = keys.get(name)
            if key is None:
                key = keys[name] = Key(name)
            if f == "append":
                if value in key.writers:
                    raise self.repeated(txn, name, value)
                key.writers[value] = txn
                if key.txn == txn:
                    self._append_again(txn, key, value)
                else:
                    key.txn = txn
                    key.appended = [value]
                    key.last_read = None
                continue

            if f != "r":
                raise self.malformed(self.line(txn), steps)
            if type(value) is not tuple:
                value = self._as_elements(txn, name, value)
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
                key.txn = txn
                key.appended = []
                key.last_read = key.shown = value
                key.appended_before_read = 0

    def _as_elements(self, txn: int, name: Any, value: Any) -> Elements:
        if value is None:
            return ()
        if not isinstance(value, list | tuple):
            raise ValueError(f"{self.name(txn)}: the read of key {show(name)} is {show(value)}, and not a list")
        return tuple(value)

    def _append_again(self, txn: int, key: Key, element: Any) -> None:
        appended = key.appended
        if key.last_read is not None:
            if len(appended) >= FEW_APPENDS and isinstance(key.shown, tuple):
                key.shown = set(key.shown)
            if element in key.shown:
                self._report_future_read(txn, key, element)
            if not appended:
                self._update(txn, key, key.last_read)
        if appended:
            key.follows[appended[-1]] = element
        appended.append(element)

    def _report_future_read(self, txn: int, key: Key, element: Any) -> None:
        if self.wants("future-read"):
            read = f"{self.name(txn)} read {show(element)} in key {show(key.name)}"
            self.report("future-read", f"{read}, but it appended that only later", key.name, txn)

    def _update(self, txn: int, key: Key, read: Elements) -> None:
        """The transaction appends to what it has read.  Two that do so to one version lose an update."""
        is_prefix = read == key.order[: len(read)]
        version = len(read) if is_prefix else read
        first = key.updates.setdefault(version, txn)
        if first != txn:
            self.report_lost_update(key.name, read, first, txn)

    def _read_again(self, txn: int, key: Key, read: Elements) -> None:
        own = tuple(key.appended)
        expected = None
        if key.last_read is None:
            key.shown = read
        else:
            expected = key.last_read + own[key.appended_before_read :]
            if read != expected:  # or else the read shows nothing new but the transaction's own elements
                key.shown = key.shown if isinstance(key.shown, set) else set(key.shown)
                key.shown.update(read)
        key.last_read = read
        key.appended_before_read = len(own)

        if own and read[-len(own) :] != own:
            if self.wants("unseen-own-write"):
                self.report_read("unseen-own-write", txn, key.name, read, f"it had appended {show(own)}")
        elif expected is not None and read != expected and self.wants("internal"):
            problem = f"its earlier steps imply {self.show_version(key.name, expected)}"
            self.report_read("internal", txn, key.name, read, problem)

    def infer(self, order: int) -> None:
        for key in self._keys.values():
            try:
                self._infer_from(key)
            except TypeError:
                raise ValueError(f"key {show(key.name)}: the elements of a list are numbers or strings") from None

    def _infer_from(self, key: Key) -> None:
        writers = list(map(key.writers.get, key.order, repeat(NOBODY)))
        has_duplicates = len(set(key.order)) < len(key.order)
        has_failed_or_garbage = bool(writers) and min(writers) <= NOBODY
        if has_duplicates or has_failed_or_garbage:
            self._check_elements(key.longest_reader(), key, key.order)
            writers = [max(writer, NOBODY) for writer in writers]
        if key.forks:
            self._report_forks(key)
        elif key.reads and not has_duplicates:  # without one version order, a key proves no edge
            unread = key.unread(len(key.order))
            self._add_edges(key, writers, unread)
            self._check_own_order(key, writers)
            self._check_lost(key, unread)

    def _report_forks(self, key: Key) -> None:
        txn, longest = key.forks[-1]
        self._check_elements(txn, key, longest)
        txn, first = key.forks[0]
        other = key.longest_reader()
        problem = f"{self.name(other)} read it as {self.show_version(key.name, key.order)}"
        self.report_read("incompatible-order", txn, key.name, first, problem, other)

    def _check_elements(self, txn: int, key: Key, read: Elements) -> None:
        """Check the elements of one read.  The longest read of a key stands for its prefixes."""
        if len(set(read)) < len(read):
            problem, writers = duplicate_in(read, key)
            self.report_read("duplicate-elements", txn, key.name, read, problem, *writers)
        failed = NOBODY
        for element in read:
            writer = key.writers.get(element, NOBODY)
            if writer == NOBODY:
                self.report_read("garbage-read", txn, key.name, read, f"no transaction appended {show(element)}")
            elif writer < 0:
                failed = -writer
                problem = f"{show(element)} is from {self.name(failed)}, which failed"
                self.report_read("G1a", txn, key.name, read, problem, failed)
            elif failed and self.ok(writer):
                message = f"{self.name(writer)} appended to key {show(key.name)} after {self.name(failed)}"
                self.report("dirty-update", f"{message}, which failed", key.name, writer, failed, txn)
                failed = NOBODY

    def _add_edges(self, key: Key, writers: list[int], unread: list[Append]) -> None:
        """`writers` has the transaction of each element of the order, or NOBODY if it failed."""
        readers, lengths = key.reads[::2], key.reads[1::2]
        committed = list(filter(None, writers))
        writer_of_version = [NOBODY, *writers, NOBODY]
        self.graph.add(WW, committed[:-1], committed[1:], key)
        self.graph.add(WR, [writer_of_version[length] for length in lengths], readers, key)
        self.graph.add(RW, readers, [writer_of_version[length + 1] for length in lengths], key)

        unread_writers = [writer for _, writer in unread if writer > 0]
        if not unread_writers:
            return
        last_writer = committed[-1] if committed else NOBODY
        self.graph.add(WW, [last_writer] * len(unread_writers), unread_writers, key)
        last_readers = [reader for reader, length in zip(readers, lengths, strict=True) if length == len(writers)]
        self.graph.add_misses(last_readers, unread_writers, key)

    def _check_own_order(self, key: Key, writers: list[int]) -> None:
        """Check the elements of transactions that appended to the key more than once."""
        if not key.follows:
            return
        versions = key.versions()
        never_read = len(versions) + 1
        intermediate = set()  # the versions whose writer went on to append more
        for element, following in key.follows.items():
            version = versions.get(element, never_read)
            intermediate.add(version)
            if versions.get(following, never_read) < version and self.wants("reordered-appends"):
                writer = abs(key.writers[element])
                problem = f"{self.name(writer)} appended {show(element)} before {show(following)}"
                self.report_read("reordered-appends", key.longest_reader(), key.name, key.order, problem, writer)
        if intermediate.isdisjoint(key.reads[1::2]):  # the usual case, and much faster than the loop
            return
        for reader, length in key.readers_and_lengths():
            if length not in intermediate:
                continue
            writer = writers[length - 1]
            if writer not in (reader, NOBODY):
                problem = f"{self.name(writer)} went on to append more"
                self.report_read("G1b", reader, key.name, key.order[:length], problem, writer)

    def _check_lost(self, key: Key, unread: list[Append]) -> None:
        """A final read must show what was acknowledged before it.  Another read may be stale, if some read is not."""
        reader, length = key.reads[-2:]
        if self.final:
            finals = [(size, txn) for txn, size in key.readers_and_lengths() if self.line(txn) in self.final]
            if finals:
                length, reader = max(finals)
                unread = key.unread(length)
        read = key.order[:length]
        for element, writer in unread:
            if self.ok(writer) and self.ended_before(writer, reader):
                self.report_lost(key.name, element, writer, reader, read)

    def explain(self, edge: Edge) -> Reason:
        key: Key = edge.about
        if key not in self._indexes:
            self._indexes[key] = KeyIndex(key)
        explain_kind = {WW: self._explain_ww, WR: self._explain_wr, RW: self._explain_rw}[edge.kind]
        return explain_kind(key, self._indexes[key], edge.source, edge.target)

    def _explain_wr(self, key: Key, index: KeyIndex, writer: int, reader: int) -> Reason:
        last_elements = (key.order[length - 1] for length in index.lengths_read[reader] if length)
        element = next(element for element in last_elements if key.writers.get(element) == writer)
        append = f"{self.name(writer)} appended {show(element)} to key {show(key.name)}"
        return Reason(key.name, f"{append}, and {self.name(reader)} read that")

    def _explain_rw(self, key: Key, index: KeyIndex, reader: int, writer: int) -> Reason:
        length = min(index.lengths_read[reader])
        missed = index.first_append_after(writer, length)
        shown = self.show_version(key.name, key.order[:length])
        read = f"{self.name(reader)} read key {show(key.name)} as {shown}"
        return Reason(key.name, f"{read}, without the {show(missed)} that {self.name(writer)} appended")

    def _explain_ww(self, key: Key, index: KeyIndex, first: int, second: int) -> Reason:
        length = min(index.versions[element] for element in index.appended[first] if element in index.versions)
        later = index.first_append_after(second, length)
        witness = index.first_reader(index.versions.get(later, len(key.order)))
        seen = "both" if later in index.versions else "only the first"
        first_append = f"{self.name(first)} appended {show(key.order[length - 1])} to key {show(key.name)}"
        second_append = f"{self.name(second)} appended {show(later)}"
        proof = f"{self.name(witness)} read {seen}"
        return Reason(key.name, f"{first_append} before {second_append}, as {proof}", [witness])


def duplicate_in(read: Elements, key: Key) -> tuple[str, tuple[int, ...]]:
    """Return the words for the first element that `read` repeats, and the transaction that appended it, if any did."""
    element, copies = next(pair for pair in Counter(read).items() if pair[1] > 1)
    writer = abs(key.writers.get(element, NOBODY))
    problem = f"each element was appended at most once, and {show(element)} stands there {times(copies)}"
    return problem, () if writer == NOBODY else (writer,)
