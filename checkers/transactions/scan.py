"""One pass over the events of a history: pairs them, numbers the transactions, and keeps little of each.

Transactions are numbered from 1 in the order of their completions.  Real time is a chain of instants: a transaction
follows the last instant before its invocation, and precedes the first one after its answer.  That takes three edges per
transaction, whatever the concurrency.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from array import array
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import chain
from typing import Any, NamedTuple

import msgspec

from checkers.linear.values import Truth
from checkers.transactions.cycles import EXAMPLES
from checkers.transactions.graph import NOBODY, PROCESS, REALTIME, RW, Edge, Graph
from checkers.verdict import Anomaly
from checkers.words import clip, short

Event = tuple[int, Any, Any, Any]
"""Line, process, type and value.  A value is a list of steps such as ["append", key, 1] and ["r", key, [1]]."""
Steps = Sequence[Any]
Invocation = tuple[int, Any, int, int]
"""Line, steps, the instant before it, and the last acknowledged transaction of its process."""
PAIRS_MAX = 250_000
"""The limit of rw edges from the readers of one version."""
_FIELDS = 4
_LINE, _BEFORE, _AFTER, _EARLIER = range(_FIELDS)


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
        self.unknown: list[str] = []
        self.graph = Graph()
        self._table = array("i", [0] * _FIELDS)
        self._marks = array("i", [0])  # for each instant, the number of transactions that had ended
        self._processes: list[Any] = [None]
        self._all_invoked = True
        self._steps, self._ends = bytearray(), array("q", [0])  # as JSON, which takes a tenth of the memory

    @abstractmethod
    def take(self, txn: int, steps: Steps) -> None:
        """Note the steps of a transaction.  `txn` is negative if it failed.  Only an acknowledged one has reads."""

    @abstractmethod
    def infer(self, order: int) -> None:
        """Add the dependencies to the graph, and report the anomalies that are no cycles."""

    @abstractmethod
    def explain(self, edge: Edge) -> Reason: ...

    def read(self, events: Iterable[Event]) -> None:
        """Raises ValueError, which begins with the line."""
        flying: dict[Any, Invocation] = {}
        overtaken: dict[Any, list[Invocation]] = {}
        latest: dict[Any, int] = {}
        add_process, marks, texts, take = self._processes.append, self._marks, self._steps, self.take
        add_row, add_end, encode = self._table.fromlist, self._ends.append, _ENCODER.encode_into
        txn, marked, instant = 0, 0, -1
        for line, process, kind, steps in chain(events, _unanswered(flying, overtaken)):
            if type(process) is not int and process in ("nemesis", ":nemesis"):
                continue
            try:
                if kind == "invoke":
                    if process in flying:  # the answers may be mixed up, so both count as invoked with the first
                        overtaken.setdefault(process, []).append(flying[process])
                        flying[process] = line, steps, *flying[process][2:]
                        continue
                    if marked != txn:
                        marks.append(marked := txn)
                        instant -= 1
                    flying[process] = line, steps, instant, latest.get(process, NOBODY)
                    continue
                invocation = flying.pop(process, None)
                if process in overtaken:
                    invocation = _answered(overtaken, process, invocation, steps)
                if invocation is None:
                    if kind == "info" and not isinstance(steps, list | tuple):  # Jepsen also logs remarks as info
                        continue
                    invocation, self._all_invoked = (line, steps, -1, latest.get(process, NOBODY)), False
                invoked, asked, before, earlier = invocation
                txn += 1
                wrong = None
                if kind == "ok" and not _repeats(steps, asked):
                    asked = self._checked(asked, invoked)
                    if _repeats(whole := _whole(steps), asked):
                        steps = whole
                    else:
                        wrong, kind = f"was asked {show(asked)}, but answered {show(steps)}", "info"
                add_process(process)
                if kind == "ok":
                    latest[process] = txn
                    add_row([line, before, instant - 1, earlier])
                    encode(steps, texts, -1)
                    add_end(len(texts))
                    take(txn, steps)
                    continue
                if kind not in ("info", "fail"):
                    raise ValueError(f"line {line}: type is {show(kind)}; one of invoke, ok, fail, info")
                self.outcomes[kind] += 1
                asked = self._checked(asked, invoked)
                add_row([line, before, NOBODY, earlier])
                encode(asked, texts, -1)
                add_end(len(texts))
                take(txn if kind == "info" else -txn, [step for step in asked if step[0] != "r"])
                if wrong:
                    self.report("wrong-steps", f"line {line} {wrong}", None, txn)
            except (TypeError, RecursionError):
                raise ValueError(f"line {line}: processes, keys and written values are numbers or strings") from None
        self.count = txn
        self.outcomes["ok"] = txn - self.outcomes.total()

    def _checked(self, steps: Any, line: int) -> Steps:
        whole = _whole(steps)
        if whole is None or any(step[0] not in ("r", self.WRITE) for step in whole):
            raise self.malformed(line, steps)
        return whole

    def malformed(self, line: int, steps: Any) -> ValueError:
        form = f'a transaction is a list of steps ["{self.WRITE}", key, value] and ["r", key, result]'
        return ValueError(f"line {line}: the value is {show(steps)}; {form}")

    def repeated(self, txn: int, key: Any, value: Any) -> ValueError:
        problem = f"{show(value)} was written to key {show(key)} before; each write to a key needs its own value"
        return ValueError(f"line {self.line(abs(txn))}: {problem}")

    def tangles(self, order: int) -> list[list[Edge]]:
        """Add the edges of process order and real time, and return the SCCs with cycles."""
        graph, txns, instants = self.graph, range(self.count + 1), len(self._marks) + 1 if order == 2 else 0
        if instants:
            graph.add(REALTIME, txns, self._table[_AFTER::_FIELDS], order=2)
            graph.add(REALTIME, range(-1, -instants, -1), range(-2, -instants - 1, -1), order=2)
            graph.add(REALTIME, self._table[_BEFORE::_FIELDS], txns, order=2)
        if order:
            graph.add(PROCESS, self._table[_EARLIER::_FIELDS], txns, order=1)
        return graph.tangles(len(txns) + instants, implied=len(txns) if instants and self._all_invoked else 0)

    def add_misses(self, key: Any, readers: list[int], writers: list[int], about: Any, order: int = 0) -> None:
        """Add an rw edge from each reader to each writer."""
        if len(readers) * len(writers) > PAIRS_MAX:
            writers = writers[: 1 + PAIRS_MAX // len(readers)]
            self.unknown.append(f"key {show(key)}: too many reads miss too many writes; write less to each key")
        self.graph.add(RW, readers * len(writers), [writer for writer in writers for _ in readers], about, order)

    def line(self, txn: int) -> int:
        return self._table[txn * _FIELDS + _LINE]

    def ok(self, txn: int) -> bool:
        return txn > 0 and self._table[txn * _FIELDS + _AFTER] != NOBODY

    def past(self, txn: int) -> int:
        """The transactions up to this number had ended when `txn` began."""
        return self._marks[-1 - self._table[txn * _FIELDS + _BEFORE]]

    def earlier(self, txn: int) -> int:
        """The last transaction of the same process that was acknowledged when `txn` began."""
        return self._table[txn * _FIELDS + _EARLIER]

    def process(self, txn: int) -> Any:
        return self._processes[txn]

    def described(self, txn: int) -> dict[str, Any]:
        steps = msgspec.json.decode(self._steps[self._ends[txn - 1] : self._ends[txn]])
        return {"line": self.line(txn), "process": plain(self.process(txn)), "steps": steps}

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
        message = (
            f"line {self.line(writer)} wrote {show(value)} to key {show(key)} and was acknowledged, "
            f"but line {self.line(reader)} began later and read {show(shown)} at the end"
        )
        if self.line(reader) in self.final and not self.lost_for_good:
            self.lost_for_good, self.counts["lost-write"], self.examples["lost-write"] = True, 0, []
        self.report("lost-write", message, key, writer, reader)

    def report_lost_update(self, key: Any, shown: Any, first: int, second: int) -> None:
        if self.wants("lost-update"):
            both = f"lines {self.line(first)} and {self.line(second)} both read key {show(key)} as {show(shown)}"
            self.report("lost-update", f"{both}, and both wrote to it", key, first, second)

    def report_read(self, name: str, txn: int, key: Any, shown: Any, problem: str, *others: int) -> None:
        if self.wants(name):
            message = f"line {self.line(txn)} read key {show(key)} as {show(shown)}, but {problem}"
            self.report(name, message, key, txn, *others)


def _as_json(value: Any) -> Any:
    """The readers of files have their own booleans and long decimals, and a bare object for a missing value."""
    if isinstance(value, Truth | float):
        return bool(value) if isinstance(value, Truth) else float(value)
    return None if type(value) is object else repr(value)


_ENCODER = msgspec.json.Encoder(enc_hook=_as_json)


def plain(value: Any) -> Any:
    return msgspec.json.decode(_ENCODER.encode(value))


def show(value: Any) -> str:
    return short(value) if isinstance(value, str) else clip(short(plain(value)), 72)


def _repeats(steps: Any, asked: Any) -> bool:
    """Whether both are lists of whole steps, and differ only in what was read."""
    try:
        at = 0
        for f, key, value in steps:
            asked_f, asked_key, asked_value = asked[at]
            if f != asked_f or key != asked_key or (value != asked_value and f != "r"):
                return False
            at += 1  # faster than zip or enumerate for so few steps
        return at == len(asked)
    except (ValueError, TypeError, LookupError):
        return False


def _whole(steps: Any) -> Steps | None:
    """A read may lack its third place.  None if these are no steps."""
    if not isinstance(steps, list | tuple) or not all(isinstance(step, list | tuple) for step in steps):
        return None
    whole = [(*step, None) if len(step) == 2 and step[0] == "r" else step for step in steps]
    return whole if all(len(step) == 3 for step in whole) else None


def _answered(overtaken: dict[Any, list[Invocation]], process: Any, last: Invocation | None, steps: Any) -> Invocation:
    """Of several open invocations of a process, take the first that has these steps, or else the last."""
    waiting = overtaken[process]
    waiting += [last] if last else []
    whole = _whole(steps)
    found = waiting.pop(next((at for at, one in enumerate(waiting) if _repeats(whole, _whole(one[1]))), -1))
    if not waiting:
        del overtaken[process]
    return found


def _unanswered(flying: dict[Any, Invocation], overtaken: dict[Any, list[Invocation]]) -> Iterator[Event]:
    waiting = [*flying.items(), *((process, one) for process, several in overtaken.items() for one in several)]
    flying.clear()
    overtaken.clear()
    for process, invocation in waiting:
        flying[process] = invocation
        yield invocation[0], process, "info", invocation[1]
