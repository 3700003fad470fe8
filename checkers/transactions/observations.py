"""What the transactions of a history have observed, in one form for registers and lists.

Values are unique for each key, so a read names the transactions whose writes it shows.  A register shows one write.  A
list shows all its elements, and their order.  A read that shows a write which never committed names nobody.  It is set
aside as a bad read.

A transaction without an answer counts as a writer.  If no read shows its writes, nobody knows it, so it has no effect.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from itertools import count, repeat
from typing import Any, NamedTuple

from checkers.places import named
from checkers.transactions import list_append, rw_register
from checkers.transactions.graph import NOBODY
from checkers.transactions.scan import Steps, show


class Version(NamedTuple):
    """A value that was read.  `shown` has the writer of each of its parts, and is empty for the initial value."""

    value: Any
    shown: tuple[int, ...]
    readers: list[int]


class ObservedKey(NamedTuple):
    name: Any
    written: dict[int, Any]
    """For each writer that has not failed, the last value that it wrote."""
    versions: list[Version]
    orders: list[Version]
    """Versions of a list that together show all that is known about the order of its elements."""


class BadRead(NamedTuple):
    anomaly: str
    reader: int
    key: Any
    value: Any
    problem: str
    writers: tuple[int, ...] = ()


class Observations(NamedTuple):
    keys: list[ObservedKey]
    bad_reads: list[BadRead]
    of_lists: bool

    def prove_something(self) -> bool:
        """Whether some transaction has read a key that another one wrote."""
        for key in self.keys:
            readers = {reader for version in key.versions for reader in version.readers}
            if readers and key.written and len(readers.union(key.written)) > 1:
                return True
        return False


def _written(writers: dict[Any, int]) -> dict[int, Any]:
    return {writer: value for value, writer in writers.items() if writer > 0}


class ObservedRegisters(rw_register.RwRegister):
    def observations(self) -> Observations:
        keys, bad_reads = [], []
        for key in self._keys.values():
            versions = []
            for value, readers in key.readers.items():
                writer = key.writers.get(value, NOBODY)
                if value is None:
                    versions.append(Version(value, (), readers))
                elif key.is_installed(value):
                    versions.append(Version(value, (writer,), readers))
                else:
                    bad_reads.append(self._bad_read(readers[0], key.name, value, writer))
            keys.append(ObservedKey(key.name, _written(key.writers), versions, []))
        return Observations(keys, bad_reads, of_lists=False)

    def _bad_read(self, reader: int, name: Any, value: Any, writer: int) -> BadRead:
        if writer == NOBODY:
            return BadRead("garbage-read", reader, name, value, "no transaction wrote that")
        line = self.line(abs(writer))
        if writer < 0:
            return BadRead("G1a", reader, name, value, f"that is from {named(line)}, which failed", (-writer,))
        return BadRead("G1b", reader, name, value, f"{named(line)} went on to overwrite that", (writer,))


class ObservedLists(list_append.ListAppend):
    """Also keeps the reads that are no prefix of the longest.  Replicas that merge their lists give such reads."""

    def __init__(self, final: Collection[int] = ()) -> None:
        super().__init__(final)
        self._readers: dict[Any, dict[list_append.Elements, list[int]]] = {}

    def take(self, txn: int, steps: Steps) -> None:
        super().take(txn, steps)
        for f, name, value in steps:
            if f == "r":
                self._readers.setdefault(name, {}).setdefault(tuple(value or ()), []).append(txn)

    def observations(self) -> Observations:
        bad_reads: list[BadRead] = []
        keys = [self._observed(self._keys[name], reads, bad_reads) for name, reads in self._readers.items()]
        return Observations(keys, bad_reads, of_lists=True)

    def _observed(
        self, key: list_append.Key, reads: dict[list_append.Elements, list[int]], bad_reads: list[BadRead]
    ) -> ObservedKey:
        versions: list[Version] = []
        orders: list[Version] = []
        for value in sorted(reads, key=len, reverse=True):
            readers, length = reads[value], len(value)
            if orders and value == orders[0].value[:length]:  # most reads; only their end is new
                version = Version(value, orders[0].shown[:length], readers)
                bad_read = next(self._unfinished(key, version, value[-1:]), None) if key.follows else None
            else:
                version = Version(value, tuple(map(key.writers.get, value, repeat(NOBODY))), readers)
                bad_read = next(self._problems(key, version), None)
                if bad_read is None:
                    orders.append(version)
            if bad_read is None:
                versions.append(version)
            else:
                bad_reads.append(bad_read)
        return ObservedKey(key.name, _written(key.writers), versions, orders)

    def _problems(self, key: list_append.Key, version: Version) -> Iterator[BadRead]:
        value, reader = version.value, version.readers[0]
        places = dict(zip(value, count()))
        if len(places) < len(value):
            problem, writers = list_append.duplicate_in(value, key)
            yield BadRead("duplicate-elements", reader, key.name, value, problem, writers)
        for element, writer in zip(value, version.shown, strict=True):
            if writer == NOBODY:
                yield BadRead("garbage-read", reader, key.name, value, f"no transaction appended {show(element)}")
            elif writer < 0:
                problem = f"{show(element)} is from {self.name(-writer)}, which failed"
                yield BadRead("G1a", reader, key.name, value, problem, (-writer,))
        for element, following in key.follows.items():
            if following in places and places[following] < places.get(element, len(value)):
                writer = key.writers[element]
                problem = f"{self.name(writer)} appended {show(element)} before {show(following)}"
                yield BadRead("reordered-appends", reader, key.name, value, problem, (writer,))
        last_shown = [element for element in value if element in key.follows and key.follows[element] not in places]
        yield from self._unfinished(key, version, last_shown)

    def _unfinished(self, key: list_append.Key, version: Version, last_shown: Collection[Any]) -> Iterator[BadRead]:
        """`last_shown` has the last element that the version shows of some writers.  Only they may see no more."""
        for element in last_shown:
            if element not in key.follows:
                continue
            writer = key.writers[element]
            for reader in version.readers:
                if reader != writer:
                    problem = f"{self.name(writer)} went on to append more"
                    yield BadRead("G1b", reader, key.name, version.value, problem, (writer,))
