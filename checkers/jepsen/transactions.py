"""Judges the transactions of a file, and tells if `--initial` or `--by-time` would change the verdict.

The events are a stream, because a long history would not fit into memory.  So each other reading reads the file again.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Hashable, Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from itertools import groupby
from typing import Any

from msgspec.structs import replace

from checkers.history import HistoryError
from checkers.jepsen.formats import Reading, Row
from checkers.jepsen.plain_steps import as_transactions
from checkers.jepsen.readings import quoted
from checkers.jepsen.set_up import note_on_set_up
from checkers.jepsen.time_order import by_process, time_of_row
from checkers.places import named
from checkers.transactions.deletes import with_deletes
from checkers.transactions.initial import guess_initial
from checkers.transactions.isolation import SCANS, isolated
from checkers.transactions.models import DEFAULT, MODELS, models_named
from checkers.transactions.scan import NEMESIS, SIMULTANEOUS, Event, NullWrite, Rewrite, show
from checkers.verdict import STOPPED_EARLY, CheckResult, LimitReached
from checkers.words import clip

Source = Callable[[Reading], Iterable[Row]]
"""Reads the history from its beginning."""
ACTIONS = ("txn", "read", "write", "r", "w", "append")
"""Any other action is a transaction only if its value looks like one."""
JUDGED_AGAIN_MAX = 20_000
"""A history of more transactions is not judged again for a hint, which would triple the time of its check."""
_OUT_OF_ORDER = "`time` contradicts the order of the lines"


@dataclass(frozen=True)
class Transactions:
    """One reading of a history of transactions."""

    source: Source
    workload: str
    consistency_models: str | Iterable[str] = DEFAULT
    initial: Any = None
    by_time: bool = False
    can_be_read_again: bool = True

    def judge(self, reading: Reading) -> CheckResult:
        final: set[int] = set()
        try:
            found = self._isolated(self._events(reading, final), final)
        except NullWrite as error:
            if not self.can_be_read_again:
                raise ValueError(f"{error}, or give the history as a file or a list, which can be read twice") from None
            reading.notes.clear()
            events = list(self._events(reading, final))
            found = with_deletes(events, partial(self._isolated, events, final), self.initial)
        return replace(found, notes=[*found.notes, *reading.notes])

    def _isolated(self, events: Iterable[Event], final: set[int], rewrite: Rewrite | None = None) -> CheckResult:
        models = self.consistency_models
        return isolated(events, self.workload, models, final=final, initial=self.initial, rewrite=rewrite)

    def doubts(self, found: CheckResult, reading: Reading) -> list[str]:
        """The options that may change the verdict, as notes.  These cost nothing, and `hints` replaces them."""
        notes = []
        if self._doubts_time(found, reading):
            notes.append(f"{_OUT_OF_ORDER}, which counts; try --by-time")
        if self._doubts_initial(found):
            notes.append("if the keys did not begin empty, try --initial")
        return notes

    def hints(self, found: CheckResult, reading: Reading) -> list[str]:
        """Judge the other readings, and return a note for each that changes the verdict."""
        if found.figures["transactions"] > JUDGED_AGAIN_MAX:
            return self.doubts(found, reading)
        notes = []
        doubts_time = self._doubts_time(found, reading)
        if doubts_time:
            timed = self._tried(by_time=True)
            if timed is None or timed.validity == "unknown":
                notes.append(f"{_OUT_OF_ORDER}, which counts; try --by-time")
            elif timed.validity != found.validity:
                return [f"{_OUT_OF_ORDER}: with --by-time, the history is {timed.validity}"]
        if self._doubts_initial(found):
            notes += self._hint_at_initial(doubts_time=doubts_time)
        return notes

    def _events(self, reading: Reading, final: set[int]) -> Iterator[Event]:
        rows = self.source(reading)
        if self.by_time:
            rows = _in_order_of_time(rows)
        if SCANS[self.workload].WRITE == "w":
            rows = as_transactions(rows)
        return _without_set_up(rows, reading, final)

    def _doubts_time(self, found: CheckResult, reading: Reading) -> bool:
        if self.by_time or not reading.time_goes_back:
            return False
        if found.validity == "valid":
            return any(MODELS[name].order > 0 for name in models_named(self.consistency_models))
        return found.validity == "invalid"

    def _doubts_initial(self, found: CheckResult) -> bool:
        return any(anomaly.name == "garbage-read" for anomaly in found.anomalies)

    def _hint_at_initial(self, *, doubts_time: bool) -> list[str]:
        initial = guess_initial(_steps(self._events(Reading(), set())))
        if initial == self.initial:
            return []
        option = f"--initial {clip(quoted(initial), 200)}"
        again = self._tried(initial=initial)
        if again is None or self._doubts_initial(again):
            return []
        if again.validity != "invalid":
            return [f"with {option}, the history is {again.validity}"]
        timed = self._tried(initial=initial, by_time=True) if doubts_time else None
        if timed is not None and timed.validity == "valid":
            return [f"{_OUT_OF_ORDER}: with {option} --by-time, the history is valid"]
        return [f"with {option}, no read is garbage, but the history has {again.anomalies[0].name}"]

    def _tried(self, **changes: Any) -> CheckResult | None:
        try:
            found = dataclasses.replace(self, **changes).judge(Reading())
        except (HistoryError, ValueError):
            return None
        if STOPPED_EARLY in found.notes:
            raise LimitReached  # it comes only once, and no further reading may begin
        return found


def _without_set_up(rows: Iterable[Row], reading: Reading, final: set[int]) -> Iterator[Event]:
    """The same pass notices whether `time` goes back.  `final` gets the lines with `:final?`."""
    actions = {*ACTIONS}
    skipped: dict[str, int] = {}  # for an action, its first line
    latest: Any = None
    invoked_as_final: set[Any] = set()  # the processes
    line_taken = None
    for line, process, kind, action, value, _, time, marks in rows:
        if action != "txn":
            if process in NEMESIS:
                continue
            if type(action) is str and action not in actions:
                if not _looks_like_steps(value):
                    skipped.setdefault(action, line)
                    continue
                actions.add(action)  # its completion may have no value
        if time is not None and type(time) is not str:
            try:
                if time < latest:
                    reading.time_goes_back = True
            except TypeError:  # the first time, or one of another kind
                pass
            latest = time
        if marks is not None or invoked_as_final:
            _note_final(line, process, kind, marks is not None and marks.final, invoked_as_final, final)
        line_taken = line
        yield line, process, kind, value
    if not skipped:
        return
    action, line = next(iter(skipped.items()))
    if line_taken is None:
        raise HistoryError(f"{named(line)}: {show(action)} is no transaction, and the history has none")
    reading.notes.append(note_on_set_up(line, skipped))


def _note_final(line: int, process: Any, kind: Any, marked: bool, invoked_as_final: set[Any], final: set[int]) -> None:
    """The mark may be on the invocation, on the completion, or on both."""
    if not isinstance(process, Hashable):  # the scan refuses it
        return
    if kind != "invoke" and (marked or process in invoked_as_final):
        final.add(line)
    if kind == "invoke" and marked:
        invoked_as_final.add(process)
    else:
        invoked_as_final.discard(process)


def _looks_like_steps(value: Any) -> bool:
    if not isinstance(value, tuple):
        return False
    return any(isinstance(step, tuple) and step and step[0] in ACTIONS for step in value)


def _in_order_of_time(rows: Iterable[Row]) -> Iterator[Row]:
    """Events at one time keep the order of their lines, but only within a process."""
    timed = sorted(by_process([row for row in rows if row[1] not in NEMESIS]), key=time_of_row)
    for _, group in groupby(timed, key=time_of_row):
        at_once = list(group)
        if len(at_once) == 1:
            yield at_once[0]
            continue
        yield 0, None, SIMULTANEOUS, None, True, None, None, None
        yield from at_once
        yield 0, None, SIMULTANEOUS, None, False, None, None, None


def _steps(events: Iterable[Event]) -> Iterator[Any]:
    """The writes that were tried, and the reads that were answered."""
    for _, _, kind, steps in events:
        if not isinstance(steps, list | tuple):
            continue
        for step in steps:
            if isinstance(step, list | tuple) and len(step) == 3 and (kind == "ok" or step[0] != "r"):
                yield step
