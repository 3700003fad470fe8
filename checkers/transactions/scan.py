"""One pass over the events of a history: pairs them, numbers the transactions, and keeps little of each.

Theory of operation.  An invocation is pending until its process completes it, or until the history ends.  It then
becomes a transaction.  Transactions are numbered from 1 in the order of their completions.  The workload's `take` sees
the steps of each once, and keeps what `infer` needs for the dependency graph.  This module keeps one row of four
integers per transaction, and its steps as JSON for the explanations.  So a long history needs no numpy.

Real time is a chain of instants, which are the vertices -1, -2, ... of the graph.  An invocation makes a new instant if
a transaction has ended since the last one.  A transaction follows the last instant before its invocation, and precedes
the first one after its answer.  So a path leads from A to B exactly if A was acknowledged before B began.  That takes
three edges per transaction, whatever the concurrency.

Doubt only removes edges.  A transaction that timed out precedes no instant, since it may take effect at any later
time.  An answer without an invocation follows only the first instant, since it may have begun at any earlier time.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from array import array
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from itertools import chain
from typing import Any, NamedTuple

import msgspec

from checkers.calls import answers_each_step
from checkers.linear.values import Truth
from checkers.places import all_named, named, place_data
from checkers.transactions.cycles import EXAMPLES
from checkers.transactions.graph import NOBODY, PROCESS, REALTIME, Edge, Graph
from checkers.transactions.initial import IMPOSSIBLE, INITIAL_STATES, InitialRegisters
from checkers.verdict import Anomaly, Remark, not_tested
from checkers.words import clip, short

Event = tuple[int, Any, Any, Any]
"""Line, process, type and value.  A value is a list of steps such as ["append", key, 1] and ["r", key, [1]]."""
Steps = Sequence[Any]
Rewrite = Callable[[int, Steps], Steps]
"""From a transaction and its steps, as `take` gets them, to the steps that are judged."""
Invocation = tuple[int, Any, int, int]
"""Line, steps, the instant before it, and the last acknowledged transaction of its process.

A NamedTuple would take five times as long to make.
"""
SIMULTANEOUS = object()
"""The type of two marks, with the values True and False, around events that happened at the same time."""
NEMESIS = ("nemesis", ":nemesis")
_FIRST_INSTANT = -1
_FIELDS = 4
_LINE, _BEFORE, _AFTER, _EARLIER = range(_FIELDS)


class NullWrite(ValueError):
    """A register was deleted.  `checkers.transactions.deletes` judges such a history."""


class Reason(NamedTuple):
    """Why an edge holds.  `witnesses` are the other transactions whose answers prove it."""

    key: Any
    sentence: str
    witnesses: Sequence[int] = ()


class Scan(ABC):
    """A workload extends this class.  `final` has the lines of reads that no model allows to be stale."""

    WRITE: str

    def __init__(self, final: Collection[int] = ()) -> None:
        self.final = final
        self.lost_for_good = False
        """Whether a final read lacks a write."""
        self.count = 0
        self.outcomes: Counter[str] = Counter()
        self.counts: Counter[str] = Counter()
        self.examples: dict[str, list[Anomaly]] = {}
        self.graph = Graph()
        self._table = array("i", [0] * _FIELDS)
        self._marks = array("i", [0])  # for each instant, the number of transactions that had ended
        self._processes: list[Any] = [None]
        self._steps = bytearray()  # as JSON, which takes a tenth of the memory
        self._ends = array("q", [0])  # for each transaction, the end of its steps
        self._uninvoked = array("i")  # the lines of the answers without an invocation
        self._timed_out: dict[Any, int] = {}  # for a process, the line of its last timeout
        self._time_implies_process_order = True
        self._initial: InitialRegisters | None = None

    @abstractmethod
    def take(self, txn: int, steps: Steps) -> None:
        """Note the steps of a transaction.  `txn` is negative if it failed.  Only an acknowledged one has reads."""

    @abstractmethod
    def infer(self, order: int) -> None:
        """Add the dependencies to the graph, and report the anomalies that are no cycles."""

    @abstractmethod
    def explain(self, edge: Edge) -> Reason: ...

    def read(self, events: Iterable[Event], initial: Any = None, rewrite: Rewrite | None = None) -> None:
        """`initial` is the first value of all keys, or a map of them.  Raises ValueError, one line."""
        if initial is not None:
            self._initial = INITIAL_STATES[self.WRITE](initial)
        take = self.take if self._initial is None else self._take_without_initial
        try:
            self._pair(events, take if rewrite is None else lambda txn, steps: take(txn, rewrite(txn, steps)))
        finally:  # a limit may end the reading, and the verdict is then about the transactions so far
            self.count = len(self._ends) - 1
            self.outcomes["ok"] = self.count - self.outcomes.total()
            self.graph.instants = len(self._marks) + 1

    def _pair(self, events: Iterable[Event], take: Callable[[int, Steps], None]) -> None:
        """This loop takes much of a check's time, so the usual events are handled in place, with local names."""
        pending: dict[Any, Invocation] = {}
        overtaken: dict[Any, list[Invocation]] = {}  # still open when their process invoked again
        last_acknowledged: dict[Any, int] = {}
        add_process, add_row, add_end = self._processes.append, self._table.fromlist, self._ends.append
        marks, texts, encode = self._marks, self._steps, _ENCODER.encode_into
        txn = last_marked = NOBODY
        instant = _FIRST_INSTANT
        time_stands_still = False
        for line, process, kind, steps in chain(events, _unanswered(pending, overtaken)):
            if type(process) is not int and process in NEMESIS:
                continue
            try:
                if kind == "invoke":
                    if process in pending:
                        _overtake(pending, overtaken, process, line, steps)
                        continue
                    if last_marked != txn and not time_stands_still:
                        marks.append(txn)
                        last_marked = txn
                        instant -= 1
                    pending[process] = line, steps, instant, last_acknowledged.get(process, NOBODY)
                    continue
                if kind is SIMULTANEOUS:
                    time_stands_still = steps
                    self._time_implies_process_order = False
                    if time_stands_still:
                        marks.append(txn)
                        last_marked = txn
                        instant -= 1
                    continue

                invocation = pending.pop(process, None)
                if process in overtaken:
                    invocation = _answered(overtaken, process, invocation, steps)
                if invocation is None:
                    if kind == "info" and not isinstance(steps, list | tuple):  # Jepsen also logs remarks as info
                        continue
                    self._accept_without_invocation(line, process)
                    invocation = line, steps, _FIRST_INSTANT, last_acknowledged.get(process, NOBODY)
                invoked_at, asked, instant_before, earlier = invocation
                txn += 1
                add_process(process)

                if kind != "ok":
                    self._count_unacknowledged(line, process, kind)
                    asked = self._checked(asked, invoked_at)
                    self._add_unacknowledged(line, asked, instant_before, earlier)
                    take(txn if kind == "info" else -txn, _writes(asked))
                    continue
                if not answers_each_step(steps, asked):
                    asked = self._checked(asked, invoked_at)
                    if not answers_each_step(_whole(steps), asked):  # its outcome is unknown, as after a timeout
                        self.outcomes["info"] += 1
                        self._add_unacknowledged(line, asked, instant_before, earlier)
                        take(txn, _writes(asked))
                        message = f"{named(line)} was asked {show(asked)}, but answered {show(steps)}"
                        self.report("wrong-steps", message, None, txn)
                        continue
                    steps = self._checked(steps, line)
                last_acknowledged[process] = txn
                add_row([line, instant_before, instant - 1, earlier])
                encode(steps, texts, -1)
                add_end(len(texts))
                take(txn, steps)
            except (TypeError, RecursionError):
                raise ValueError(f"{named(line)}: processes, keys and written values are numbers or strings") from None

    def _accept_without_invocation(self, line: int, process: Any) -> None:
        """Some files have only answers.  But a late answer to a timeout would count its transaction twice."""
        if process in self._timed_out:
            problem = f"process {show(process)} timed out in {named(self._timed_out[process])}"
            raise ValueError(f"{named(line)}: completes no invocation; {problem}. Keep only one of the two lines")
        self._uninvoked.append(line)
        self._time_implies_process_order = False

    def _count_unacknowledged(self, line: int, process: Any, kind: Any) -> None:
        if kind not in ("info", "fail"):
            raise ValueError(f"{named(line)}: type is {show(kind)}; one of invoke, ok, fail, info")
        self.outcomes[kind] += 1
        if kind == "info" and not self._lacks_invocation(line):
            self._timed_out[process] = line

    def _lacks_invocation(self, newest_line: int) -> bool:
        return newest_line in self._uninvoked[-1:]

    def _add_unacknowledged(self, line: int, asked: Steps, instant_before: int, earlier: int) -> None:
        self._table.fromlist([line, instant_before, NOBODY, earlier])
        _ENCODER.encode_into(asked, self._steps, -1)
        self._ends.append(len(self._steps))

    def _take_without_initial(self, txn: int, steps: Steps) -> None:
        initial = self._initial
        assert initial is not None
        translated = []
        for f, key, value in steps:
            if f != "r":
                if initial.has(key, value):
                    problem = f"key {show(key)} has {show(value)} from the start; each write needs its own value"
                    raise ValueError(f"{self.name(abs(txn))}: {problem}")
                translated.append((f, key, value))
            elif (version := initial.hide(key, value)) is not IMPOSSIBLE:
                translated.append((f, key, version))
            elif self.wants("garbage-read"):
                read = f"{self.name(txn)} read key {show(key)} as {show(value)}"
                self.report("garbage-read", f"{read}, but the key began as {show(initial.of(key))}", key, txn)
        self.take(txn, translated)

    def show_version(self, key: Any, version: Any) -> str:
        """A version as the history has it, with the initial state that `take` does not see."""
        return show(version if self._initial is None else self._initial.restore(key, version))

    def notes(self) -> list[Remark]:
        """What the history could not show."""
        if not self._uninvoked:
            return []
        if len(self._uninvoked) == self.count:
            return [not_tested("the history has no invocations, so real time was not checked")]
        first = f"{named(self._uninvoked[0])}: completes no invocation ({len(self._uninvoked):,} in all)"
        return [not_tested(f"{first}, so real time was not checked for its beginning")]

    def _checked(self, steps: Any, line: int) -> Steps:
        whole = _whole(steps)
        if whole is None or any(step[0] not in ("r", self.WRITE) for step in whole):
            raise self.malformed(line, steps)
        return whole

    def malformed(self, line: int, steps: Any) -> ValueError:
        form = f'a transaction is a list of steps ["{self.WRITE}", key, value] and ["r", key, result]'
        return ValueError(f"{named(line)}: the value is {show(steps)}; {form}")

    def repeated(self, txn: int, key: Any, value: Any) -> ValueError:
        line = self.line(abs(txn))
        problem = f"{show(value)} was written to key {show(key)} before"
        others_were_invoked = len(self._uninvoked) < abs(txn)
        if self._lacks_invocation(line) and others_were_invoked:
            return ValueError(f"{named(line)}: completes no invocation; it may be a second answer, since {problem}")
        return ValueError(f"{named(line)}: {problem}; each write to a key needs its own value")

    def component_labels(self, order: int) -> list[int]:
        """Add the edges of process order and real time, and return the label of each vertex's component."""
        txns = range(self.count + 1)
        implied = 0
        if order == 2:
            instants = self.graph.instants
            self.graph.add(REALTIME, txns, self._table[_AFTER::_FIELDS], order=2)
            self.graph.add(REALTIME, range(-1, -instants, -1), range(-2, -instants - 1, -1), order=2)
            self.graph.add(REALTIME, self._table[_BEFORE::_FIELDS], txns, order=2)
            if self._time_implies_process_order:
                implied = len(txns)
        if order >= 1:
            self.graph.add(PROCESS, self._table[_EARLIER::_FIELDS], txns, order=1)
        return self.graph.labels(self.count, implied=implied)

    def line(self, txn: int) -> int:
        return self._table[txn * _FIELDS + _LINE]

    def name(self, txn: int) -> str:
        return named(self.line(txn))

    def ok(self, txn: int) -> bool:
        return txn > 0 and self._table[txn * _FIELDS + _AFTER] != NOBODY

    def past(self, txn: int) -> int:
        """The transactions up to this number had ended when `txn` began."""
        return self._marks[-1 - self._table[txn * _FIELDS + _BEFORE]]

    def ended_before(self, first: int, second: int) -> bool:
        """Whether `first` had ended when `second` began.  If both happened at one time, only their process knows."""
        is_earlier_in_process = first <= self.earlier(second) and self.process(first) == self.process(second)
        return first <= self.past(second) or is_earlier_in_process

    def earlier(self, txn: int) -> int:
        """The last transaction of the same process that was acknowledged when `txn` began."""
        return self._table[txn * _FIELDS + _EARLIER]

    def process(self, txn: int) -> Any:
        return self._processes[txn]

    def described(self, txn: int) -> dict[str, Any]:
        steps = msgspec.json.decode(self._steps[self._ends[txn - 1] : self._ends[txn]])
        return {**place_data(self.line(txn)), "process": plain(self.process(txn)), "steps": steps}

    def wants(self, name: str) -> bool:
        """Whether the anomaly needs another example.  If not, it is counted here, and the caller saves the words."""
        if self.counts[name] < EXAMPLES:
            return True
        self.counts[name] += 1
        return False

    def report(self, name: str, message: str, key: Any, *txns: int) -> None:
        if self.wants(name):
            self.counts[name] += 1
            data = {"key": plain(key), "transactions": [self.described(txn) for txn in dict.fromkeys(txns)]}
            lines = list(dict.fromkeys(map(self.line, txns)))
            self.examples.setdefault(name, []).append(Anomaly(name, message, lines, data))

    def report_lost(self, key: Any, value: Any, writer: int, reader: int, shown: Any) -> None:
        if self.line(reader) in self.final and not self.lost_for_good:
            self.lost_for_good = True
            # The examples so far may only be stale reads, so they give way.
            self.counts["lost-write"] = 0
            self.examples["lost-write"] = []
        if self.wants("lost-write"):
            write = f"{self.name(writer)} wrote {show(value)} to key {show(key)} and was acknowledged"
            read = f"{self.name(reader)} began later and read {self.show_version(key, shown)} at the end"
            self.report("lost-write", f"{write}, but {read}", key, writer, reader)

    def report_lost_update(self, key: Any, shown: Any, first: int, second: int) -> None:
        if self.wants("lost-update"):
            both = f"{all_named([self.line(first), self.line(second)])} both"
            read = f"read key {show(key)} as {self.show_version(key, shown)}"
            self.report("lost-update", f"{both} {read}, and both wrote to it", key, first, second)

    def report_read(self, name: str, txn: int, key: Any, shown: Any, problem: str, *others: int) -> None:
        if self.wants(name):
            message = f"{self.name(txn)} read key {show(key)} as {self.show_version(key, shown)}, but {problem}"
            self.report(name, message, key, txn, *others)


def _as_json(value: Any) -> Any:
    """The readers of files have their own booleans and long decimals, and a bare object for a missing value."""
    if isinstance(value, Truth):
        return bool(value)
    if isinstance(value, float):
        return float(value)
    return None if type(value) is object else repr(value)


_ENCODER = msgspec.json.Encoder(enc_hook=_as_json)


def plain(value: Any) -> Any:
    return msgspec.json.decode(_ENCODER.encode(value))


def show(value: Any) -> str:
    return short(value) if isinstance(value, str) else clip(short(_with_sets(value)), 72)


class _SetInWords(str):
    __slots__ = ()

    def __repr__(self) -> str:
        return str(self)


def _with_sets(value: Any) -> Any:
    """As `plain`.  But JSON would make a list of a set, so a set is written as in EDN."""
    if isinstance(value, set | frozenset):
        return _SetInWords(f"#{{{' '.join(sorted(map(show, value)))}}}")
    if isinstance(value, list | tuple):
        return [element if type(element) is int else _with_sets(element) for element in value]
    return plain(value)


def _whole(steps: Any) -> Steps | None:
    """A read may lack its third place.  None if these are no steps."""
    if not isinstance(steps, list | tuple) or not all(isinstance(step, list | tuple) for step in steps):
        return None
    whole = [(*step, None) if len(step) == 2 and step[0] == "r" else step for step in steps]
    return whole if all(len(step) == 3 for step in whole) else None


def _writes(steps: Steps) -> Steps:
    return [step for step in steps if step[0] != "r"]


def _overtake(
    pending: dict[Any, Invocation], overtaken: dict[Any, list[Invocation]], process: Any, line: int, steps: Any
) -> None:
    """A process invokes again before its answer.  The answers may be mixed up, so both begin with the first."""
    first = pending[process]
    _, _, instant_before, earlier = first
    overtaken.setdefault(process, []).append(first)
    pending[process] = line, steps, instant_before, earlier


def _answered(overtaken: dict[Any, list[Invocation]], process: Any, last: Invocation | None, steps: Any) -> Invocation:
    """Of several open invocations of a process, take the first that has these steps, or else the last."""
    waiting = overtaken[process]
    if last is not None:
        waiting.append(last)
    answer = _whole(steps)
    matches = (at for at, (_, asked, _, _) in enumerate(waiting) if answers_each_step(answer, _whole(asked)))
    invocation = waiting.pop(next(matches, -1))
    if not waiting:
        del overtaken[process]
    return invocation


def _unanswered(pending: dict[Any, Invocation], overtaken: dict[Any, list[Invocation]]) -> Iterator[Event]:
    """Yield a timeout for each invocation that is still open.  This generator starts when the history has ended."""
    waiting = list(pending.items())
    for process, invocations in overtaken.items():
        waiting += [(process, invocation) for invocation in invocations]
    pending.clear()
    overtaken.clear()
    for process, invocation in waiting:
        pending[process] = invocation  # the timeout below finds exactly this one
        line, steps, _, _ = invocation
        yield line, process, "info", steps
