"""Compares the answers about one log with each other.  `checkers.values.log` defines the actions and the anomalies.

The calls come from one of our runs, or from a file.  A call's `process` is the text that names its place in a message,
such as "node 2".  The value of a poll is its cursor.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import cached_property
from itertools import pairwise
from typing import Any, NamedTuple

import msgspec

from checkers.calls import Call
from checkers.verdict import Anomaly
from checkers.words import short

SEND, DELETE, COMPACT, POLL, READ = "send", "delete", "compact", "poll", "read"
COMMIT, COMMITTED = "commit", "committed"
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
    """`call` is the first call that has shown the entry."""

    offset: int
    value: Any
    call: Call

    def __str__(self) -> str:
        return f"{'a delete' if self.value is None else short(self.value)} at offset {self.offset}"

    @property
    def source(self) -> str:
        return f"{'delivered' if self.call.action in (POLL, READ) else 'acknowledged'} by {self.call.process}"


class Log:
    """What the calls that have not failed show of one log.

    `entries` has each pair of offset and value once, by its first answer.  `malformed` has, for each action, the first
    call whose answer has a wrong form, and the complaint.
    """

    def __init__(self, calls: Sequence[Call]) -> None:
        self.writes = [call for call in calls if call.action in (SEND, DELETE)]
        self.pages: list[tuple[Call, Page]] = []
        self.malformed: dict[str, tuple[Call, str]] = {}
        self.entries: dict[tuple[int, str], Entry] = {}
        for call in calls:
            for offset, value in self._shown(call) if call.ok else ():
                if (key := (offset, repr(value))) not in self.entries:
                    self.entries[key] = Entry(offset, value, call)

    def sends_of(self, value: Any) -> list[Call]:
        return self._sends.get(repr(value), [])

    @cached_property
    def _sends(self) -> dict[str, list[Call]]:
        sends: dict[str, list[Call]] = {}
        for call in self.writes:
            if call.action == SEND:
                sends.setdefault(repr(call.value), []).append(call)
        return sends

    def _shown(self, call: Call) -> list[tuple[int, Any]]:
        if call.action in (SEND, DELETE):
            if type(call.result) is int and call.result >= 0:
                return [(call.result, call.value)]
            self._refuse(call, "it must return the entry's offset, an integer from 0")
        elif call.action in (POLL, READ):
            if (page := page_of(call.result)) is not None:
                self.pages.append((call, page))
                return page.entries
            self._refuse(call, PAGE_RULE)
        return []

    def _refuse(self, call: Call, rule: str) -> None:
        if call.action not in self.malformed:
            self.malformed[call.action] = call, f"{call.action} returned {short(call.result)}, but {rule}"


def anomaly(name: str, message: str, offset: int, *calls: Call) -> Anomaly:
    return Anomaly(name, message, sorted({call.line for call in calls}), {"offset": offset})


def cursor_of(call: Call) -> int:
    return call.value if type(call.value) is int else 0


def _poll(call: Call) -> str:
    if call.action == POLL:
        return f"a poll from offset {cursor_of(call)} on {call.process}"
    return f"a read on {call.process}"


def lost(log: Log, finals: list[tuple[Call, Page]]) -> Iterator[Anomaly]:
    """Yield the entries that are in none of the final reads."""
    if not finals:
        return
    kept = {(offset, repr(value)) for _, page in finals for offset, value in page.entries}
    final_offsets = {value: offset for offset, value in sorted(kept)}
    first_start = min(call.start for call, _ in finals)
    compacted = max(page.compacted for _, page in finals)
    for key, entry in log.entries.items():
        if key not in kept and entry.call.end < first_start and entry.offset >= compacted:
            message = f"{entry}, {entry.source}, is absent from the final reads"
            if entry.value is not None and repr(entry.value) in final_offsets:
                message += f", which have that value at offset {final_offsets[repr(entry.value)]}"
            yield anomaly("lost-entry", message, entry.offset, entry.call, finals[0][0])


def conflicts(log: Log) -> Iterator[Anomaly]:
    by_offset: dict[int, Entry] = {}
    by_value: dict[str, Entry] = {}
    for (offset, value), entry in log.entries.items():
        pairs = [("offset-conflict", by_offset.setdefault(offset, entry))]
        if entry.value is not None:
            pairs.append(("repeated-entry", by_value.setdefault(value, entry)))
        for name, first in pairs:
            if first is not entry:
                message = f"{first} was {first.source}, and {entry} was {entry.source}"
                sends = log.sends_of(entry.value) if name == "repeated-entry" else []
                yield anomaly(name, message, offset, first.call, entry.call, *sends)
    deletes: dict[int, Call] = {}
    for call in log.writes:  # all deletes have one value, so `entries` cannot tell two of them apart
        if call.action == DELETE and type(call.result) is int and deletes.setdefault(call.result, call) is not call:
            message = f"two deletes were acknowledged with offset {call.result}"
            yield anomaly("offset-conflict", message, call.result, deletes[call.result], call)


def phantoms(log: Log, refused: Iterable[Call] | None = None) -> Iterator[Anomaly]:
    """`refused` are the sends that failed, if the caller knows them."""
    refusals = {repr(call.value): call for call in refused or ()}
    sends = {repr(call.value): call for call in log.writes if call.action == SEND}
    deletes = [call for call in log.writes if call.action == DELETE]
    placed = {call.result for call in deletes if type(call.result) is int}
    unplaced = sorted((call.start for call in deletes if type(call.result) is not int), reverse=True)
    for (offset, value), entry in log.entries.items():
        send = sends.get(value)
        if entry.value is not None:
            written = send is not None and send.start <= entry.call.end
        elif not (written := offset in placed) and unplaced and unplaced[-1] <= entry.call.end:
            written = True
            unplaced.pop()
        if written:
            continue
        if entry.value is None or (refused is None and send is None):
            why = "was refused or never sent"
        elif send is None and value in refusals:
            why, send = "was refused", refusals[value]
        else:
            why = "no client had written"
        message = f"{_poll(entry.call)} has {entry}, which {why}"
        yield anomaly("phantom-entry", message, offset, entry.call, send or entry.call)


def skips(log: Log, lost_offsets: Collection[int] = ()) -> Iterator[Anomaly]:
    """Each gap is reported once, by its first entry.  A lost entry is not reported again for the polls that pass it."""
    known = {entry.offset: entry for entry in reversed(log.entries.values())}
    offsets = sorted(known.keys() - set(lost_offsets))
    reported: set[int] = set()
    for call, page in log.pages:
        gaps = [gap for gap in _gaps(call, page, offsets) if gap[0] not in reported]
        if not gaps:
            continue
        reported.update(skipped for skipped, _ in gaps)
        skipped, after = gaps[0]
        entry = known[skipped]
        message = f"{_poll(call)} returns offset {after}, but not {entry}, which was {entry.source}"
        if page.compacted:
            message += f"; it says that the log is compacted before offset {page.compacted}"
        yield anomaly("skipped-entry", message, skipped, entry.call, call)


def _gaps(call: Call, page: Page, offsets: list[int]) -> Iterator[tuple[int, int]]:
    """Yield, for each gap in the page, the first of the sorted `offsets` in it, and the delivered offset after it."""
    wanted = max(cursor_of(call), page.compacted)
    for delivered in sorted(offset for offset, _ in page.entries):
        if delivered > wanted:
            place = bisect_left(offsets, wanted)
            if place < len(offsets) and offsets[place] < delivered:
                yield offsets[place], delivered
        wanted = max(wanted, delivered + 1)


def disorder_in_polls(log: Log) -> Iterator[Anomaly]:
    for call, page in log.pages:
        offsets = [offset for offset, _ in page.entries]
        if offsets and (least := min(offsets)) < cursor_of(call):
            yield anomaly("repeated-entry", f"{_poll(call)} returns offset {least}, before its cursor", least, call)
        elif twice := [one for one, other in pairwise(sorted(offsets)) if one == other]:
            sends = [send for offset, value in page.entries if offset == twice[0] for send in log.sends_of(value)]
            yield anomaly("repeated-entry", f"{_poll(call)} returns offset {twice[0]} twice", twice[0], call, *sends)
        elif down := [pair for pair in pairwise(offsets) if pair[0] > pair[1]]:
            high, low = down[0]
            yield anomaly("reordered-entry", f"{_poll(call)} returns offset {low} after {high}", low, call)


def late_writes(writes: Iterable[Call]) -> Iterator[Anomaly]:
    """Yield the writes that stand before one which was acknowledged when they began."""
    acknowledged = [Entry(call.result, call.value, call) for call in writes if type(call.result) is int]
    ended = sorted(acknowledged, key=lambda entry: -entry.call.end)
    highest: Entry | None = None
    for entry in sorted(acknowledged, key=lambda entry: entry.call.start):
        while ended and ended[-1].call.end < entry.call.start:
            earlier = ended.pop()
            highest = earlier if highest is None or earlier.offset > highest.offset else highest
        if highest is not None and entry.offset < highest.offset:
            message = f"{entry} was written after {highest} had been acknowledged"
            yield anomaly("reordered-entry", message, entry.offset, highest.call, entry.call)


def uncommitted(log: Log, calls: Sequence[Call]) -> Iterator[Anomaly]:
    """Yield the listings from which a consumer would pass over an entry that no client had committed.

    A listing may be stale, which only repeats entries.  It may also be the offset after the committed one.
    """
    offsets = sorted({entry.offset for entry in log.entries.values()})
    commits = [call for call in calls if call.action == COMMIT and type(call.value) is int]
    commits.sort(key=lambda call: -call.start)
    listings = [call for call in calls if call.action == COMMITTED and type(call.result) is int]
    highest = -1
    for listing in sorted(listings, key=lambda call: call.end):
        while commits and commits[-1].start < listing.end:
            highest = max(highest, commits.pop().value)
        place = bisect_right(offsets, highest)
        if place < len(offsets) and offsets[place] < listing.result:
            message = f"{listing.process} lists {listing.result} as the committed offset, but no client had committed"
            yield anomaly("uncommitted-offset", f"{message} offset {offsets[place]}", offsets[place], listing)


def all_anomalies(
    log: Log, finals: list[tuple[Call, Page]], refused: Iterable[Call] | None = None, *, by_process: bool = False
) -> list[Anomaly]:
    """With `by_process`, only the writes of one process must get their offsets in the order of time."""
    ordered: dict[object, list[Call]] = {}
    for write in log.writes:
        ordered.setdefault(write.process if by_process else None, []).append(write)
    late = [found for writes in ordered.values() for found in late_writes(writes)]
    losses = list(lost(log, finals))
    skipped = skips(log, [loss.data["offset"] for loss in losses])
    return [*losses, *conflicts(log), *phantoms(log, refused), *skipped, *disorder_in_polls(log), *late]
