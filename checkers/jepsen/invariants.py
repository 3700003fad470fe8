"""Jepsen's checks for sets, counters and banks.  Each yields the anomalies of one key, or raises Unknown.

The checkers in `checkers.values` judge what each replica shows before and after a heal.  These histories have neither.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import accumulate
from math import inf
from operator import attrgetter
from typing import Any

from checkers.functions import Unknown
from checkers.linear.explain import show
from checkers.linear.model import Call
from checkers.verdict import Anomaly


def _split(calls: Sequence[Call], write: str, shape: Any, words: str) -> tuple[list[Call], list[Call]]:
    """Return the writes and the answered reads, by start.  Raises ValueError."""
    for call in calls:
        if call.action not in ("read", write):
            raise ValueError(f"line {call.line}: the model has no {show(call.action)}; only read, {write}")
        if call.action == "read" and call.ok and not isinstance(call.result, shape):
            raise ValueError(f"line {call.line}: a read gives {words}, and not {show(call.result)}")
    reads = [call for call in calls if call.action == "read" and call.ok]
    if not reads:
        raise Unknown("no read succeeded")
    return [call for call in calls if call.action == write], reads


def final_set(calls: Sequence[Call]) -> Iterator[Anomaly]:
    """The last read has each element that was acknowledged before it, and none that was not added."""
    adds, reads = _split(calls, "add", tuple | frozenset | None, "a set")
    return _set(adds, reads[-1:], duplicates=False)


def full_set(calls: Sequence[Call]) -> Iterator[Anomaly]:
    """Also, an element that any read has shown is in the last read, and no read has one twice.  Reads may be stale."""
    return _set(*_split(calls, "add", tuple | frozenset | None, "a set"), duplicates=True)


def _set(adds: list[Call], reads: list[Call], *, duplicates: bool) -> Iterator[Anomaly]:
    last, added = reads[-1], {add.value: add.start for add in reversed(adds)}
    known = {add.value: add for add in adds if add.end < last.start}
    seen: set[Any] = set()
    for read in sorted(reads, key=attrgetter("end")):
        elements = set(read.result or ())
        for element in sorted(elements - seen, key=repr):
            if added.get(element, inf) > read.end:
                yield Anomaly("unexpected", f"line {read.line} reads {show(element)}, which was not added", [read.line])
            elif read.end < last.start:
                known.setdefault(element, read)
        seen |= elements
        if duplicates and len(elements) < len(read.result or ()):
            twice = Counter(read.result).most_common(1)[0][0]
            yield Anomaly("duplicated", f"line {read.line} reads {show(twice)} more than once", [read.line])
    final = set(last.result or ())
    for element, call in known.items():
        if element not in final:
            message = f"{show(element)}, known by the {call.action} in line {call.line}, is not in the last read"
            yield Anomaly("lost", f"{message} (line {last.line})", [call.line, last.line])
    if not known and not final:
        raise Unknown("no element was acknowledged before the last read")
    if not duplicates and any(add.ok and add.value not in final and add.value not in known for add in adds):
        raise Unknown("some acknowledged adds have no read after them")


def counter(calls: Sequence[Call]) -> Iterator[Anomaly]:
    """Each read lies between the least and the greatest sum of the adds that may have happened."""
    adds, reads = _split(calls, "add", int | float | None, "a number")
    for add in adds:
        if not isinstance(add.value, int | float):
            raise ValueError(f"line {add.line}: an add has a number, and not {show(add.value)}")
    ups, downs = [add for add in adds if add.value > 0], [add for add in adds if add.value < 0]
    surely_up, surely_down = (_sum_before((add.end, add.value) for add in part) for part in (ups, downs))
    maybe_up, maybe_down = (_sum_before((add.start, add.value) for add in part) for part in (ups, downs))
    for read in reads:
        least, most = surely_up(read.start) + maybe_down(read.end), maybe_up(read.end) + surely_down(read.start)
        if not least <= (read.result or 0) <= most:
            possible = f"{least} to {most}" if least < most else f"only {least}"
            yield Anomaly(
                "out-of-bounds", f"line {read.line} reads {read.result}; the adds allow {possible}", [read.line]
            )
    if not any(read.result for read in reads) and not any(add.end < reads[-1].start for add in adds):
        raise Unknown("no add was acknowledged before the last read")


def _sum_before(amounts: Iterable[tuple[float, float]]) -> Callable[[float], float]:
    ordered = sorted(amounts)
    sums = [0, *accumulate(amount for _, amount in ordered)]
    return lambda time: sums[bisect_left(ordered, (time, -inf))]


def bank(calls: Sequence[Call], *, total: float | None = None, negative_balances: bool = False) -> Iterator[Anomaly]:
    """Each read has the accounts of the first read, and their total."""
    transfers, reads = _split(calls, "transfer", dict, "a map from account to balance")
    comparable = len(reads) > 1 or total is not None
    for read in reads:
        balances, line = read.result, read.line
        if balances.keys() != reads[0].result.keys():
            yield Anomaly("unexpected-key", f"line {line} has other accounts than line {reads[0].line}", [line])
        elif not all(isinstance(balance, int | float) for balance in balances.values()):
            yield Anomaly("nil-balance", f"line {line} has a balance that is no number: {show(balances)}", [line])
        else:
            found = sum(balances.values())
            total = found if total is None else total
            if found != total:
                yield Anomaly("wrong-total", f"line {line} has a total of {found}, and not {total}", [line])
            elif not negative_balances and (debts := {name: value for name, value in balances.items() if value < 0}):
                yield Anomaly("negative-value", f"line {line} has negative balances: {show(debts)}", [line])
    if transfers and not comparable:
        raise Unknown("only one read succeeded, and no total is given to compare it with")


INVARIANTS: dict[str, Callable[..., Iterator[Anomaly]]] = {
    "set": final_set,
    "set-full": full_set,
    "counter": counter,
    "bank": bank,
}
