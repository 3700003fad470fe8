"""Finds the writers of a key that a read must know through a chain of causes, but does not show.

Theory of operation.  A vector clock has an entry for each session, and each timeout begins a new session.  So the
causal past of a transaction is a set of bits here, one for each transaction, and sessions cost nothing.  It is the
union of the pasts of the direct causes.

Whole sets would take quadratic time and memory.  But a question is only about a range of ranks, and mostly about the
last few before its reader.  So the ranks are cut into strips.  One pass computes the bits of one strip, from the
strip's beginning to the last reader that asks about it.  If no read is very stale, each transaction is in about one
pass.  At worst it is in all STRIPS passes.

A register's answer says that a writer commits before the version's.  A writer is left out if other answers imply that:
- a writer in the past of the version's writer, or of another writer in the answer;
- a writer that an earlier reader of one of these two knew;
- a writer that the session's previous read of the key knew.  The writer which that read showed stands for them all.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from operator import itemgetter
from typing import Any, NamedTuple

from checkers.transactions.causes import Causes, Miss
from checkers.transactions.graph import NOBODY
from checkers.transactions.observations import ObservedKey, Version

STRIPS = 32
STRIP_MIN = 2048


class Question(NamedTuple):
    """Which writers of the key does the reader know, from the rank `low` up to the rank before `high`?"""

    rank: int
    key: ObservedKey
    version: Version
    low: int
    high: int


def known_writers(causes: Causes, questions: Iterable[Question]) -> Iterator[Miss]:
    width = max(STRIP_MIN, len(causes.order) // STRIPS + 1)
    strips: dict[int, list[Question]] = {}
    written_in: dict[Any, set[int]] = {}
    for question in questions:
        starts: Collection[int] = range(question.low - question.low % width, question.high, width)
        if len(starts) > 2:  # a very stale read; its key may have been written only for a short time
            key = question.key
            if key.name not in written_in:
                written_in[key.name] = {causes.rank[writer] // width * width for writer in key.written}
            starts = written_in[key.name].intersection(starts)
        for start in starts:
            strips.setdefault(start, []).append(question)
    for start, asked in sorted(strips.items()):
        asked.sort(key=itemgetter(0))
        yield from _Strip(causes, start, width, last_reader=asked[-1].rank).answers(asked)


class _Strip:
    """Bit n of a set stands for the transaction with the rank `start` + n."""

    def __init__(self, causes: Causes, start: int, width: int, *, last_reader: int) -> None:
        self._causes, self._start, self._width = causes, start, width
        self._writers: dict[Any, int] = {}
        self._past = self._pasts(last_reader)
        """For each transaction, its causal past and itself."""

    def _pasts(self, last_reader: int) -> list[int]:
        order, earlier, shown = self._causes.order, self._causes.earlier, self._causes.shown
        past = [0] * len(order)
        end = min(self._start + self._width, last_reader + 1)
        for bit, txn in enumerate(order[self._start : end]):
            known = past[earlier[txn]] | 1 << bit
            for writer in shown[txn]:
                known |= past[writer]
            past[txn] = known

        # After the strip, most transactions soon know the same.  They share one set, which saves the unions, too.
        shared: dict[int, int] = {}
        for txn in order[end : last_reader + 1]:
            known = past[earlier[txn]]
            for writer in shown[txn]:
                more = past[writer]
                if more is not known and more:
                    union = known | more
                    if union != known:
                        known = more if union == more else shared.setdefault(union, union)
            past[txn] = known
        return past

    def _bits(self, txns: Iterable[int]) -> int:
        rank, bits = self._causes.rank, 0
        for txn in txns:
            bit = rank[txn] - self._start
            if 0 <= bit < self._width:
                bits |= 1 << bit
        return bits

    def answers(self, questions: list[Question]) -> Iterator[Miss]:
        """The questions are in the order of their readers."""
        causes, past, start = self._causes, self._past, self._start
        previous_reads: dict[tuple[Any, Any], tuple[int, int]] = {}
        overwritten: dict[tuple[Any, int], int] = {}  # for a key and a writer, the writers that its readers knew
        for rank, key, version, low, high in questions:
            reader = causes.order[rank]
            if key.name not in self._writers:
                self._writers[key.name] = self._bits(key.written)
            known = past[reader] & self._writers[key.name]
            if high - start < self._width:
                known &= (1 << (high - start)) - 1
            lowest_bit = max(low - start, 0)
            if known.bit_length() <= lowest_bit:
                continue

            if causes.of_lists or not version.shown:
                known &= ~self._bits(version.shown)
                if known.bit_length() > lowest_bit:  # one such miss is a violation
                    yield Miss(self._last_of(known), reader, key, version)
                continue

            source = version.shown[0]
            answered = overwritten.get((key.name, source), 0)
            overwritten[key.name, source] = answered | known
            known &= ~(past[source] | answered)
            session = causes.scan.process(reader), key.name
            previous_reader, previous_source = previous_reads.get(session, (NOBODY, NOBODY))
            previous_reads[session] = reader, source
            if NOBODY < previous_reader <= causes.earlier[reader]:
                # The previous reader may have written the key, after its read.
                known &= ~past[previous_reader] | self._bits([previous_source, previous_reader])
            while known.bit_length() > lowest_bit:
                writer = self._last_of(known)
                yield Miss(writer, reader, key, version)
                known &= ~(past[writer] | overwritten.get((key.name, writer), 0))

    def _last_of(self, txns: int) -> int:
        return self._causes.order[self._start + txns.bit_length() - 1]
