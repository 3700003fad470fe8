"""Judges registers that are deleted by writing null.

The checker needs a read to name its writer, but a null may come from any delete of its key, or be the first value.  So
each delete gets a hidden value of its own, and each read of null gets one of these as its source.  The history is valid
if some choice of sources is valid, and invalid if each choice is invalid.

A read can be left out, which only removes anomalies.  So the search begins without the reads that have several sources.
It then tries the likeliest source of each.  If that gives an anomaly, it tries all sources of the anomaly's reads, with
the other reads left out.  Either none helps, which proves the history invalid, or the search goes on with a better one.

Unknown: the search needs more than CHECKS_MAX checks.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import chain
from typing import Any, NamedTuple

from msgspec.structs import replace

from checkers.places import all_named
from checkers.transactions.graph import NOBODY, Edge
from checkers.transactions.initial import InitialRegisters
from checkers.transactions.scan import Event, Reason, Rewrite, Scan, Steps
from checkers.verdict import STOPPED_EARLY, CheckResult, LimitReached, result

CHECKS_MAX = 500
"""It also bounds the depth of the recursion."""
LINES_SHOWN = 5
Judge = Callable[[Rewrite], CheckResult]


class _Step(NamedTuple):
    txn: int
    place: int


_Sources = Mapping[_Step, Any]
"""For a read of null, the hidden value of a delete, or None for the key's first value."""


class _Nulls(Scan):
    """Finds the deletes, and the reads of null that do not follow a write of their own transaction."""

    WRITE = "w"

    def __init__(self, initial: Any) -> None:
        super().__init__()
        self.first_values = InitialRegisters(initial)
        self.hidden: dict[_Step, object] = {}
        """The value of each delete, and of each read of an own delete.  A message shows a bare object as null."""
        self.reads: dict[_Step, Any] = {}
        """The key of each other read of null."""
        self.deletes: dict[Any, list[_Step]] = defaultdict(list)
        self.doubtful: dict[Any, list[_Step]] = defaultdict(list)
        """By key, the deletes that have failed, or were overwritten in their own transaction."""
        self.writers: dict[Any, list[int]] = defaultdict(list)
        """By key, the acknowledged transactions that have left a value."""

    def take(self, txn: int, steps: Steps) -> None:
        last_writes = {key: place for place, (f, key, _) in enumerate(steps) if f == "w"}
        own_writes: dict[Any, _Step] = {}
        for place, (f, key, value) in enumerate(steps):
            step = _Step(abs(txn), place)
            if f == "w":
                own_writes[key] = step
                if value is not None and last_writes[key] == place and self.ok(txn):
                    self.writers[key].append(txn)
            if value is not None:
                continue
            if f == "w":
                self.hidden[step] = object()
                is_installed = txn > 0 and last_writes[key] == place
                (self.deletes if is_installed else self.doubtful)[key].append(step)
            elif key not in own_writes:
                self.reads[step] = key
            elif own_writes[key] in self.hidden:
                self.hidden[step] = self.hidden[own_writes[key]]

    def sources(self, read: _Step) -> Iterator[Any]:
        """Yield all that the read may have seen, the likeliest first."""
        key = self.reads[read]
        deletes = self.deletes[key]
        ended = bisect_right(deletes, self.past(read.txn), key=lambda delete: delete.txn)
        earlier = [self.hidden[delete] for delete in reversed(deletes[:ended])]
        if self.first_values.of(key) is None:
            earlier.append(None)
        concurrent: list[object] = []
        later: list[object] = []
        for delete in deletes[ended:]:
            may_come_first = delete.txn != read.txn and self.past(delete.txn) < read.txn
            (concurrent if may_come_first else later).append(self.hidden[delete])
        last_delete = deletes[ended - 1].txn if ended else NOBODY
        writers = self.writers[key]
        is_overwritten = bisect_right(writers, last_delete) < bisect_right(writers, self.past(read.txn))
        likely = [*concurrent, *earlier] if is_overwritten else [*earlier[:1], *concurrent, *earlier[1:]]
        # A weak model even allows a read of a doubtful delete.
        return chain(likely, later, (self.hidden[delete] for delete in self.doubtful[key]))

    def count_sources(self, read: _Step) -> int:
        key = self.reads[read]
        return len(self.deletes[key]) + len(self.doubtful[key]) + (self.first_values.of(key) is None)

    def rewritten(self, sources: _Sources, txn: int, steps: Steps) -> Steps:
        """A read of null without a source is left out."""
        kept = []
        for place, (f, key, value) in enumerate(steps):
            step = _Step(abs(txn), place)
            if value is not None:
                kept.append((f, key, value))
            elif step not in self.reads:
                kept.append((f, key, self.hidden.get(step)))
            elif step in sources:
                kept.append((f, key, sources[step]))
        return kept

    def infer(self, order: int) -> None:
        raise NotImplementedError

    def explain(self, edge: Edge) -> Reason:
        raise NotImplementedError


class _TooManyChecks(Exception):
    pass


class _Search:
    def __init__(self, nulls: _Nulls, judge: Judge) -> None:
        self._nulls, self._judge = nulls, judge
        self._checks = 0
        likeliest = {read: next(nulls.sources(read), None) for read in nulls.reads}
        self._chosen = {read: source for read, source in likeliest.items() if nulls.count_sources(read) > 1}
        self._certain = {read: source for read, source in likeliest.items() if read not in self._chosen}
        self.in_doubt: list[_Step] = list(self._chosen)
        """The reads whose sources are being tried."""

    def run(self) -> CheckResult:
        found = self._check({})
        if found.validity == "invalid" or not self._chosen:
            return found
        conflicts: list[set[_Step]] = []
        while (found := self._check(self._chosen)).validity == "invalid":
            conflict = self._conflict(found, conflicts)
            conflicts.append(conflict)
            self.in_doubt = sorted(conflict)
            refutations: list[CheckResult] = []
            better = self._allowed({}, self.in_doubt, refutations)
            if better is None:
                return self._refuted(refutations)
            self._chosen |= better
        return found

    def _check(self, sources: _Sources) -> CheckResult:
        self._checks += 1
        if self._checks > CHECKS_MAX:
            raise _TooManyChecks
        found = self._judge(partial(self._nulls.rewritten, {**self._certain, **sources}))
        if sources and STOPPED_EARLY in found.notes:
            raise LimitReached  # it comes only once, and this anomaly may be due to a wrong source
        return found

    def _conflict(self, found: CheckResult, earlier: list[set[_Step]]) -> set[_Step]:
        """The fewest reads that an anomaly cites, with their earlier conflicts, which could come back."""
        cited = [self._reads_in(set(anomaly.events)) for anomaly in found.anomalies]
        reads = min(filter(None, cited), key=len, default=set())
        reads = reads.union(*(conflict for conflict in earlier if conflict & reads))
        if reads and reads not in earlier:
            return reads
        # The anomaly rests on a read that it does not cite.
        keys = {self._nulls.reads[read] for read in reads}
        of_these_keys = {read for read in self._chosen if self._nulls.reads[read] in keys}
        return of_these_keys if of_these_keys and of_these_keys not in earlier else set(self._chosen)

    def _reads_in(self, lines: set[int]) -> set[_Step]:
        return {read for read in self._chosen if self._nulls.line(read.txn) in lines}

    def _allowed(self, sources: _Sources, reads: Sequence[_Step], refutations: list[CheckResult]) -> _Sources | None:
        """Return `sources` with one for each of `reads`, if some choice has no anomaly."""
        if not reads:
            return sources
        for source in self._nulls.sources(reads[0]):
            more = {**sources, reads[0]: source}
            found = self._check(more)
            if found.validity == "invalid":
                refutations.append(found)
            elif (allowed := self._allowed(more, reads[1:], refutations)) is not None:
                return allowed
        return None

    def _refuted(self, refutations: list[CheckResult]) -> CheckResult:
        """Only a model that each choice breaks is ruled out."""
        shown = refutations[0]
        models = [
            name
            for name in shown.figures["rules_out"]
            if all(name in other.figures["rules_out"] for other in refutations)
        ]
        note = f"the null in {self.lines()} has several possible sources, and each gives an anomaly; one is shown"
        return replace(shown, notes=[note], remarks=[], figures={**shown.figures, "rules_out": models})

    def lines(self) -> str:
        return all_named(list(dict.fromkeys(self._nulls.line(read.txn) for read in self.in_doubt))[:LINES_SHOWN])


def with_deletes(events: Iterable[Event], judge: Judge, initial: Any = None) -> CheckResult:
    """`judge` checks the same events, with the steps that its argument gives.  Raises ValueError for bad input."""
    nulls = _Nulls(initial)
    nulls.read(events)
    search = _Search(nulls, judge)
    try:
        return search.run()
    except _TooManyChecks:
        doubt = f"{CHECKS_MAX} checks did not show which delete explains the null in {search.lines()}"
        advice = "let each delete write a value of its own, which reads then return"
        return result("transactions", [], unknown=[f"{doubt}; {advice}"], figures={"transactions": nulls.count})
