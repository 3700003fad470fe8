"""The checks of Jepsen and Maelstrom for sets, counters, banks and queues.

Each yields the anomalies and notes of one key, or raises Unknown.  The checkers in `checkers.values` judge what each
replica shows before and after a heal.  These histories have neither.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from fractions import Fraction
from functools import cache
from itertools import accumulate
from math import gcd, inf, lcm
from numbers import Number
from operator import attrgetter
from typing import Any

from msgspec.structs import replace

from checkers.linear.explain import show
from checkers.linear.model import Call
from checkers.linear.values import amount, show_amount
from checkers.queue.messages import total_queue
from checkers.verdict import Anomaly, CheckResult, Unknown, result

RANGES_MAX = 2_000_000
"""The work for the sums that the adds of unknown outcome allow."""

Findings = Iterator[Anomaly | str]
Amount = int | Fraction


def each_key(name: str, calls: list[Call], options: Mapping[str, Any]) -> CheckResult:
    """Judge each key by the invariant of this name.  Raises ValueError for a call that the invariant does not have."""
    keys: dict[Any, list[Call]] = defaultdict(list)
    for call in calls:
        keys[call.key].append(call)
    anomalies, notes, unknown = [], [], [] if keys else ["no operation succeeded"]
    for key, on_key in keys.items():
        head = "" if key is None else f"key {show(key)}: "
        try:
            for found in INVARIANTS[name](on_key, **options):
                if isinstance(found, str):
                    notes.append(head + found)
                else:
                    anomalies.append(replace(found, message=head + found.message))
        except Unknown as error:
            unknown.append(f"{head}{error}")
    return result(name, anomalies, unknown=unknown, notes=notes, figures={"operations": len(calls), "keys": len(keys)})


def _split(calls: Sequence[Call], writes: tuple[str, ...], shape: Any, words: str) -> tuple[list[Call], list[Call]]:
    """Return the writes and the answered reads, by start.  Raises ValueError."""
    for call in calls:
        if call.action != "read" and call.action not in writes:
            raise ValueError(f"line {call.line}: the model has no {show(call.action)}; only read, {', '.join(writes)}")
        if call.action == "read" and call.ok and not isinstance(call.result, shape | None):
            raise ValueError(f"line {call.line}: a read gives {words}, and not {show(call.result)}")
    return [call for call in calls if call.action in writes], [
        call for call in calls if call.action == "read" and call.ok
    ]


def _require(reads: list[Call], what: str = "read") -> None:
    if not reads:
        raise Unknown(f"no {what} succeeded")


def final_set(calls: Sequence[Call]) -> Findings:
    """The read that ends last has each element that was acknowledged before it, and none that was not added."""
    adds, reads = _split(calls, ("add", "broadcast"), tuple | frozenset, "a set")
    _require(reads)
    last = max(reads, key=attrgetter("end"))
    if last.result is None:
        raise Unknown(f"the last read (line {last.line}) gave nil, and not a set")
    # A read that begins later and ends sooner can still show that a late add is lost.
    shown = {*last.result, *(reads[-1].result or ())}
    late = [add for add in adds if last.start < add.end < reads[-1].start and add.value not in shown]
    yield from (_lost(add.value, add, reads[-1]) for add in late)
    yield from _set(adds, [last])
    final = set(last.result)
    if any(add.ok and add.end >= last.start and add.value not in final for add in adds):
        raise Unknown("some acknowledged adds have no read after them")


def full_set(calls: Sequence[Call]) -> Findings:
    """An element that was acknowledged or read is in the read that begins last.  Earlier reads may be stale.

    No read has an element twice.  Maelstrom lets a broadcast arrive twice, so there it is only noted.
    """
    adds, reads = _split(calls, ("add", "broadcast"), tuple | frozenset, "a set")
    _require(reads)
    repeating = [read for read in reads if len(set(read.result or ())) < len(read.result or ())]
    messages = any(add.action == "broadcast" for add in adds)
    for read in repeating[:1] if messages else repeating:
        words = f"line {read.line} reads {show(Counter(read.result).most_common(1)[0][0])} more than once"
        yield f"{words}, which Maelstrom allows" if messages else Anomaly("duplicated", words, [read.line])
    last = set(reads[-1].result or ())
    behind = (read for read in reads if read.final and not last.issubset(read.result or ()))
    if stale := next(behind, None):
        yield f"the final read in line {stale.line} lacks elements of the last read; as in Jepsen, it counts as stale"
    yield from _set(adds, reads)


def _set(adds: list[Call], reads: list[Call]) -> Findings:
    last, added = reads[-1], {add.value: add.start for add in reversed(adds)}
    known = {add.value: add for add in adds if add.end < last.start}
    seen: set[Any] = set()
    for read in sorted(reads, key=attrgetter("end")):
        elements = set(read.result or ())
        for element in sorted(elements - seen, key=repr):
            if added.get(element, inf) > read.end:
                words = f"line {read.line} reads {show(element)}, which was not added, or whose add failed"
                yield Anomaly("unexpected", words, [read.line])
            elif read.end < last.start:
                known.setdefault(element, read)
        seen |= elements
    final = set(last.result or ())
    yield from (_lost(element, call, last) for element, call in known.items() if element not in final)
    if not known and not final:
        raise Unknown("no element was acknowledged before the last read")


def _lost(element: Any, call: Call, last: Call) -> Anomaly:
    message = f"{show(element)}, known by the {call.action} in line {call.line}, is not in the last read"
    return Anomaly("lost", f"{message} (line {last.line})", [call.line, last.line])


def _counted(calls: Sequence[Call]) -> tuple[list[Call], list[Call]]:
    """Return the adds, with exact values, and the reads."""
    adds, reads = _split(calls, ("add",), Number, "a number")
    for add in adds:
        if amount(add.value) is None:
            raise ValueError(f"line {add.line}: an add has a number, and not {show(add.value)}")
    return [add if type(add.value) is int else replace(add, value=amount(add.value)) for add in adds], reads


def counter(calls: Sequence[Call]) -> Findings:
    """Each read lies between the least and the greatest sum of the adds that may have happened."""
    adds, reads = _counted(calls)
    _require(reads)
    yield from _in_bounds(adds, reads)


def _in_bounds(adds: list[Call], reads: list[Call]) -> Findings:
    ups, downs = [add for add in adds if add.value > 0], [add for add in adds if add.value < 0]
    surely_up, surely_down = (_sum_before((add.end, add.value) for add in part) for part in (ups, downs))
    maybe_up, maybe_down = (_sum_before((add.start, add.value) for add in part) for part in (ups, downs))
    for read in reads:
        after = read.end + 0.5  # times are whole numbers, and an add that begins as the read ends overlaps it
        least, most = surely_up(read.start) + maybe_down(after), maybe_up(after) + surely_down(read.start)
        if (found := amount(read.result or 0)) is None or not least <= found <= most:
            possible = f"{show_amount(least)} to {show_amount(most)}" if least < most else f"only {show_amount(least)}"
            words = f"line {read.line} reads {show(read.result)}; the adds allow {possible}"
            yield Anomaly("out-of-bounds", words, [read.line])
    if nil := next((read for read in reads if read.result is None), None):
        yield f"line {nil.line}: a read of nil counts as 0"
    if not any(read.result for read in reads) and not any(add.end < reads[-1].start for add in adds):
        raise Unknown("no add was acknowledged before the last read")


def _sum_before(amounts: Iterable[tuple[float, Amount]]) -> Callable[[float], Amount]:
    ordered = sorted(amounts)
    sums: list[Amount] = [0, *accumulate(value for _, value in ordered)]
    return lambda time: sums[bisect_left(ordered, (time, -inf))]


def eventual_counter(calls: Sequence[Call]) -> Findings:
    """Each final read is the sum of the acknowledged adds and of some of the others.  Earlier reads are not judged."""
    adds, reads = _counted(calls)
    reads = [read for read in reads if read.final]
    _require(reads, "read with `:final? true`")
    outside = set()
    for found in _in_bounds(adds, reads):
        outside |= set(found.events) if isinstance(found, Anomaly) else set()
        yield found
    is_sum = cache(_sums)
    for read in reads:
        certain = sum(add.value for add in adds if add.end < read.start)
        possible = tuple(add.value for add in adds if add.end >= read.start and add.start <= read.end)
        if read.line not in outside and not is_sum(possible)((amount(read.result) or 0) - certain):
            words = f"the acknowledged adds give {show_amount(certain)}, and no choice of the others gives the rest"
            yield Anomaly("impossible-sum", f"line {read.line} reads {show(read.result)}; {words}", [read.line])


def _sums(values: tuple[Amount, ...]) -> Callable[[Amount], bool]:
    """Return a test for the sums of some of the values.  In their common unit, the sums merge into few ranges."""
    scale = lcm(*(value.denominator for value in values))
    unit = Fraction(gcd(*(int(value * scale) for value in values)) or 1, scale)
    ranges, work = [(0, 0)], 0
    for step in sorted((int(value / unit) for value in values), key=abs):
        merged: list[tuple[int, int]] = []
        for low, high in sorted([*ranges, *((low + step, high + step) for low, high in ranges)]):
            if merged and low <= merged[-1][1] + 1:
                merged[-1] = merged[-1][0], max(high, merged[-1][1])
            else:
                merged.append((low, high))
        ranges, work = merged, work + len(merged)
        if work > RANGES_MAX:
            raise Unknown(f"the {len(values):,} adds of unknown outcome have too many sums to try")
    return lambda total: not total % unit and any(low * unit <= total <= high * unit for low, high in ranges)


def bank(calls: Sequence[Call], *, total: float | None = None, negative_balances: bool = False) -> Findings:
    """Each read has the total, by default that of the first read with an account.  A read may omit empty accounts.

    Jepsen's test lists the accounts.  Here they are those of that first read and of the transfers.
    """
    transfers, reads = _split(calls, ("transfer",), dict, "a map from account to balance")
    _require(reads)
    expected, first = amount(total), next((read for read in reads if read.result), None)
    if total is not None and expected is None:
        raise ValueError(f"total is {show(total)}, and not a number")
    if first is None and not expected:
        raise Unknown("no read shows an account")
    accounts = _accounts(first, transfers)
    if expected is None:
        expected = next((found for read in reads if read.result and (found := _total(read.result)) is not None), None)
    for read in reads:
        balances, line = read.result or {}, read.line
        if strange := [
            name for name, value in balances.items() if value != 0 and accounts and str(name) not in accounts
        ]:
            words = f"line {line} has the account {show(strange[0])}, which is in no transfer and not in the first read"
            yield Anomaly("unexpected-key", words, [line])
        elif (found := _total(balances)) is None:
            yield Anomaly("nil-balance", f"line {line} has a balance that is no number: {show(balances)}", [line])
        elif expected is not None and found != expected:
            words = f"line {line} has a total of {show_amount(found)}, and not {show_amount(expected)}"
            yield Anomaly("wrong-total", words, [line])
        elif not negative_balances and (debts := {name: value for name, value in balances.items() if value < 0}):
            yield Anomaly("negative-value", f"line {line} has negative balances: {show(debts)}", [line])
    if transfers and len(reads) == 1 and total is None:
        raise Unknown("only one read succeeded, and no total is given to compare it with")


def _total(balances: Mapping[Any, Any]) -> Amount | None:
    amounts: list[Any] = list(map(amount, balances.values()))
    return None if None in amounts else sum(amounts)


def _accounts(first: Call | None, transfers: list[Call]) -> set[str]:
    """The names as strings, because JSON makes strings of a read's.  None are known if a transfer has another form."""
    if not all(isinstance(call.value, dict) and {"from", "to"} <= call.value.keys() for call in transfers):
        return set()
    named = (call.value[end] for call in transfers for end in ("from", "to"))
    return set(map(str, (*named, *(first.result if first else ()))))


INVARIANTS: dict[str, Callable[..., Findings]] = {
    "set": final_set,
    "set-full": full_set,
    "counter": counter,
    "bank": bank,
    "total-queue": total_queue,
    "broadcast": full_set,
    "g-set": full_set,
    "g-counter": eventual_counter,
    "pn-counter": eventual_counter,
}
