"""Logs: each entry has one offset, and a poll delivers all entries from its cursor to the last one that it returns.

`send` appends a unique value and `delete` appends None; both return the offset.  `poll` and `read` return
[[offset, value], ...], or {"compacted": X, "entries": [...]} if the entries before offset X are gone.

    `lost-entry`       an entry was acknowledged or delivered, and no final read has it or says that it is compacted
    `offset-conflict`  an offset has two values
    `repeated-entry`   a value has two offsets, or a poll returns an offset twice or one before its cursor
    `skipped-entry`    a poll passes over an entry, and does not say that it is compacted
    `reordered-entry`  the offsets of a poll go down, or a write has a lower offset than one that ended before it began
    `phantom-entry`    a poll has an entry that no client had written, or that was refused

Offsets may have gaps, so only an entry that some answer shows can be skipped.  A poll may be stale, and may end early.

Complexity: O(n log n) for n delivered entries.  Cannot see: an entry that is lost and compacted before a poll passes
its offset, a compaction that no client asked for, and a poll that stays behind while others go on.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator
from itertools import pairwise
from typing import Any, NamedTuple

import msgspec

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import FOREVER
from checkers.verdict import Anomaly, CheckResult, result
from checkers.words import short

NAME = TYPE = "log"
SEND, DELETE, COMPACT, POLL, READ = "send", "delete", "compact", "poll", "read"
REASONS_SHOWN = 5
EMPTY_POLLS_MAX = 20
"""If so many polls return nothing although an entry waits, and no poll returns one, the polls have tested nothing."""
PAGE_RULE = 'it must return [[offset, value], ...] or {"compacted": offset, "entries": [...]}, with integer offsets'


class Page(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The result of a poll or a read.  The entries before the offset `compacted` are gone."""

    entries: list[tuple[int, Any]] = []
    compacted: int = 0


def page_of(answer: Any) -> Page | None:
    """Return None if the answer has another form."""
    try:
        return msgspec.convert(answer if isinstance(answer, dict) else {"entries": answer}, Page)
    except msgspec.ValidationError:
        return None


class Entry(NamedTuple):
    """`op` is the first operation that has shown the entry."""

    offset: int
    value: Any
    op: Operation

    def __str__(self) -> str:
        return f"{'a delete' if self.value is None else short(self.value)} at offset {self.offset}"

    @property
    def source(self) -> str:
        return f"{'delivered' if self.op.action in (POLL, READ) else 'acknowledged'} by node {self.op.node}"


class Log:
    """What the answers show of one log.  `entries` has each pair of offset and value once, by its first answer."""

    def __init__(self, name: str, operations: list[Operation]) -> None:
        self.name = name
        self.writes = [op for op in operations if op.action in (SEND, DELETE)]
        self.pages: list[tuple[Operation, Page]] = []
        self.malformed: dict[str, str] = {}
        self.entries: dict[tuple[int, str], Entry] = {}
        for op in operations:
            for offset, value in self._shown(op) if op.ok else ():
                if (key := (offset, repr(value))) not in self.entries:
                    self.entries[key] = Entry(offset, value, op)

    def _shown(self, op: Operation) -> list[tuple[int, Any]]:
        if op.action in (SEND, DELETE):
            if type(op.result) is int and op.result >= 0:
                return [(op.result, op.value)]
            self._refuse(op, "it must return the entry's offset, an integer from 0")
        elif op.action in (POLL, READ):
            if (page := page_of(op.result)) is not None:
                self.pages.append((op, page))
                return page.entries
            self._refuse(op, PAGE_RULE)
        return []

    def _refuse(self, op: Operation, rule: str) -> None:
        self.malformed.setdefault(op.action, f"{self.name}: {op.action} returned {short(op.result)}, but {rule}")

    def anomaly(self, name: str, message: str, offset: int, *ops: Operation) -> Anomaly:
        lines = sorted({op.number for op in ops})
        return Anomaly(name, f"{self.name}: {message}", lines, {"key": self.name, "offset": offset})


def check(evidence: Evidence, _options: Options) -> CheckResult:
    """Unknown if an answer has a wrong form, if a final read is missing, or if the polls deliver nothing."""
    logs: dict[str, list[Operation]] = {
        entry.name: [] for entry in evidence.header.objects if entry.workload == TYPE or entry.checker == NAME
    }
    for op in evidence.ops():
        if op.object in logs and (op.node in evidence.correct or op.action in (SEND, DELETE)):
            logs[op.object].append(op)
    anomalies: list[Anomaly] = []
    unknown: list[str] = []
    figures = dict.fromkeys(("entries", "entries_polled", "polls_compacted"), 0)
    empty_polls = 0
    for log in (Log(name, operations) for name, operations in logs.items()):
        unknown += log.malformed.values()
        finals = {op.node: (op, page) for op, page in log.pages if op.final and op.node in evidence.header.core}
        if absent := evidence.unread(log.name, finals):
            unknown.append(f"{log.name}: no final read of core nodes {absent}")
        lost = list(_lost(log, list(finals.values())))
        anomalies += [*lost, *_conflicts(log), *_phantoms(log), *_skips(log, lost), *_in_polls(log), *_late(log)]
        polls = [(op, page) for op, page in log.pages if op.action == POLL]
        figures["entries"] += len(log.entries)
        figures["entries_polled"] += sum(len(page.entries) for _, page in polls)
        figures["polls_compacted"] += sum(page.compacted > _cursor(op) for op, page in polls)
        first = min((entry.op.completed_at for entry in log.entries.values()), default=FOREVER)
        empty_polls += sum(op.invoked_at > first for op, _ in polls)
    if empty_polls >= EMPTY_POLLS_MAX and not figures["entries_polled"]:
        unknown.append(f"{empty_polls} polls came after a write, and none returned an entry")
    tried = [op for operations in logs.values() for op in operations if op.action in (DELETE, COMPACT)]
    untested = sorted({op.action for op in tried} - {op.action for op in tried if op.ok})
    notes = [f"never succeeded, so not tested: {', '.join(untested)}"] if untested else []
    return result(NAME, anomalies, unknown=unknown[:REASONS_SHOWN], notes=notes, figures=figures)


def _cursor(op: Operation) -> int:
    return op.value if type(op.value) is int else 0


def _poll(op: Operation) -> str:
    return f"a poll from offset {_cursor(op)} on node {op.node}" if op.action == POLL else f"a read on node {op.node}"


def _lost(log: Log, finals: list[tuple[Operation, Page]]) -> Iterator[Anomaly]:
    """An entry that only some final reads lack is left to `convergence`."""
    if not finals:
        return
    kept = {(offset, repr(value)) for _, page in finals for offset, value in page.entries}
    for key, entry in log.entries.items():
        due = all(entry.op.completed_at < op.invoked_at and entry.offset >= page.compacted for op, page in finals)
        if due and key not in kept:
            message = f"{entry}, {entry.source}, is absent from the final reads"
            yield log.anomaly("lost-entry", message, entry.offset, entry.op, finals[0][0])


def _conflicts(log: Log) -> Iterator[Anomaly]:
    by_offset: dict[int, Entry] = {}
    by_value: dict[str, Entry] = {}
    for (offset, value), entry in log.entries.items():
        pairs = [("offset-conflict", by_offset.setdefault(offset, entry))]
        if entry.value is not None:
            pairs.append(("repeated-entry", by_value.setdefault(value, entry)))
        for name, first in pairs:
            if first is not entry:
                message = f"{first} was {first.source}, and {entry} was {entry.source}"
                yield log.anomaly(name, message, offset, first.op, entry.op)
    deletes: dict[int, Operation] = {}
    for op in log.writes:  # all deletes have one value, so `entries` cannot tell two of them apart
        if op.ok and op.action == DELETE and type(op.result) is int and deletes.setdefault(op.result, op) is not op:
            message = f"two deletes were acknowledged with offset {op.result}"
            yield log.anomaly("offset-conflict", message, op.result, deletes[op.result], op)


def _phantoms(log: Log) -> Iterator[Anomaly]:
    sends = {repr(op.value): op for op in log.writes if op.action == SEND and op.outcome == "fail"}
    sends |= {repr(op.value): op for op in log.writes if op.action == SEND and op.outcome != "fail"}
    deletes = [op for op in log.writes if op.action == DELETE and op.outcome != "fail"]
    placed = {op.result for op in deletes if op.ok and type(op.result) is int}
    unplaced = sorted((op.invoked_at for op in deletes if not op.ok or type(op.result) is not int), reverse=True)
    for (offset, value), entry in log.entries.items():
        send = sends.get(value)
        if entry.value is not None:
            written = send is not None and send.outcome != "fail" and send.invoked_at < entry.op.completed_at
        elif not (written := offset in placed) and unplaced and unplaced[-1] < entry.op.completed_at:
            written = True
            unplaced.pop()
        if not written:
            why = "was refused" if send and send.outcome == "fail" else "no client had written"
            why = "was refused or never sent" if entry.value is None else why
            message = f"{_poll(entry.op)} has {entry}, which {why}"
            yield log.anomaly("phantom-entry", message, offset, entry.op, send or entry.op)


def _skips(log: Log, lost: list[Anomaly]) -> Iterator[Anomaly]:
    """Each entry is reported once.  A lost entry is not reported again for the polls that pass over it."""
    known = {entry.offset: entry for entry in reversed(log.entries.values())}
    offsets = sorted(known.keys() - {anomaly.data["offset"] for anomaly in lost})
    for op, page in log.pages:
        delivered = {offset for offset, _ in page.entries}
        last = max(delivered, default=0)
        span = slice(bisect_left(offsets, max(_cursor(op), page.compacted)), bisect_left(offsets, last))
        if skipped := [known[offset] for offset in offsets[span] if offset not in delivered]:
            offsets[span] = [offset for offset in offsets[span] if offset in delivered]
            entry = skipped[0]
            after = min(offset for offset in delivered if offset > entry.offset)
            message = f"{_poll(op)} returns offset {after}, but not {entry}, which was {entry.source}"
            message += f"; it says that the log is compacted before offset {page.compacted}" if page.compacted else ""
            yield log.anomaly("skipped-entry", message, entry.offset, entry.op, op)


def _in_polls(log: Log) -> Iterator[Anomaly]:
    for op, page in log.pages:
        offsets = [offset for offset, _ in page.entries]
        if offsets and (least := min(offsets)) < _cursor(op):
            yield log.anomaly("repeated-entry", f"{_poll(op)} returns offset {least}, before its cursor", least, op)
        elif twice := [one for one, other in pairwise(sorted(offsets)) if one == other]:
            yield log.anomaly("repeated-entry", f"{_poll(op)} returns offset {twice[0]} twice", twice[0], op)
        elif down := [pair for pair in pairwise(offsets) if pair[0] > pair[1]]:
            high, low = down[0]
            yield log.anomaly("reordered-entry", f"{_poll(op)} returns offset {low} after {high}", low, op)


def _late(log: Log) -> Iterator[Anomaly]:
    """Yield the writes that stand before one which was acknowledged when they began."""
    acknowledged = [Entry(op.result, op.value, op) for op in log.writes if op.ok and type(op.result) is int]
    ended = sorted(acknowledged, key=lambda entry: -entry.op.completed_at)
    highest: Entry | None = None
    for entry in sorted(acknowledged, key=lambda entry: entry.op.invoked_at):
        while ended and ended[-1].op.completed_at < entry.op.invoked_at:
            earlier = ended.pop()
            highest = earlier if highest is None or earlier.offset > highest.offset else highest
        if highest is not None and entry.offset < highest.offset:
            message = f"{entry} was written after {highest} had been acknowledged"
            yield log.anomaly("reordered-entry", message, entry.offset, highest.op, entry.op)


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=("lost-entry", "offset-conflict", "repeated-entry", "skipped-entry", "reordered-entry", "phantom-entry"),
    usual=lambda run: False,  # a workload names it
)
