"""The checks of Jepsen and Maelstrom for sets, counters, banks, queues, logs, leases and ids.

Each yields the anomalies and notes of one key, or raises Unknown.  The checkers in `checkers.values` judge what each
replica shows before and after a heal.  These histories have neither.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from fractions import Fraction
from functools import cache, partial
from itertools import accumulate
from math import floor, gcd, inf, lcm, nextafter
from numbers import Number
from operator import attrgetter
from typing import Any

from msgspec.structs import replace

from checkers.jepsen import banks
from checkers.jepsen.leases import leases
from checkers.jepsen.logs import logs
from checkers.linear.explain import about_key, show
from checkers.linear.model import Call, UnknownAction
from checkers.linear.values import amount, show_amount
from checkers.places import all_named, named
from checkers.queue.messages import total_queue
from checkers.ties import has_ties, views
from checkers.verdict import (
    STOPPED_EARLY,
    Anomaly,
    CheckResult,
    LimitReached,
    Note,
    Unknown,
    result,
)

RANGES_MAX = 2_000_000
"""The work for the sums that the adds of unknown outcome allow."""

Findings = Iterator[Anomaly | str]
Amount = int | Fraction


def each_key(name: str, calls: list[Call], options: Mapping[str, Any]) -> CheckResult:
    """Judge each key by the invariant of this name.  Raises ValueError for a call that the invariant does not have."""
    keys: dict[Any, list[Call]] = defaultdict(list)
    for call in calls:
        keys[call.key].append(call)
    parts = {None: calls} if keys and name in _ALL_KEYS_AT_ONCE else keys
    anomalies = []
    notes: list[Note] = []
    unknown: list[Note] = [] if keys else ["no operation succeeded"]
    for key, on_key in parts.items():
        head = "" if key is None else f"key {show(key)}: "
        try:
            for found in _findings(partial(INVARIANTS[name], **options), on_key):
                if isinstance(found, str):
                    notes.append(about_key(key, found))
                else:
                    anomalies.append(replace(found, message=head + found.message))
        except Unknown as error:
            unknown.append(about_key(key, str(error)))
        except LimitReached:
            if not anomalies:
                raise
            notes.append(STOPPED_EARLY)
            break
    return result(name, anomalies, unknown=unknown, notes=notes, figures={"operations": len(calls), "keys": len(keys)})


def _findings(invariant: Callable[[list[Call]], Findings], calls: list[Call]) -> Findings:
    """With ties, each view is judged.  An anomaly counts in any view, and so does the evidence for a valid verdict."""
    if not has_ties(calls):
        yield from invariant(calls)
        return
    outcomes: list[tuple[list[Anomaly | str], Unknown | None]] = []
    for view in views(calls):
        found: list[Anomaly | str] = []
        try:
            for finding in invariant(view):
                found.append(finding)
            outcomes.append((found, None))
        except Unknown as error:
            outcomes.append((found, error))
        if any(isinstance(finding, Anomaly) for finding in found):
            outcomes = outcomes[-1:]
            break
    found, unknown = min(outcomes, key=lambda outcome: outcome[1] is not None)
    yield from found
    if unknown is not None:
        raise unknown


def _split(calls: Sequence[Call], writes: tuple[str, ...], shape: Any, words: str) -> tuple[list[Call], list[Call]]:
    """Return the writes and the answered reads, by start.  Raises ValueError."""
    for call in calls:
        if call.action != "read" and call.action not in writes:
            raise UnknownAction(call, ("read", *writes))
        if call.action == "read" and call.ok and not isinstance(call.result, shape | None):
            raise ValueError(f"{named(call.line)}: a read gives {words}, and not {show(call.result)}")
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
    last_to_end = _last(reads, attrgetter("end"))
    last, final = last_to_end[-1], _elements(last_to_end)
    if last.result is None:
        raise Unknown(f"the last read ({named(last.line)}) gave nil, and not a set")
    # A read that begins later and ends sooner can still show that a late add is lost.
    shown = final | _in_last_read(reads)
    late = [add for add in adds if last.start < add.end < reads[-1].start and add.value not in shown]
    yield from (_lost(add.value, add, reads[-1]) for add in late)
    yield from _set(adds, last_to_end, final)
    if any(add.ok and add.end >= last.start and add.value not in final for add in adds):
        raise Unknown("some acknowledged adds have no read after them")


def full_set(calls: Sequence[Call]) -> Findings:
    """An element that was acknowledged or read is in the read that begins last.  Earlier reads may be stale."""
    adds, reads = _split(calls, ("add", "broadcast"), tuple | frozenset, "a set")
    _require(reads)
    yield from _repeats(adds, reads)
    yield from _stale_final_read(reads, "as in Jepsen, it counts as stale")
    yield from _set(adds, reads, _in_last_read(reads))


def replicated_set(calls: Sequence[Call]) -> Findings:
    """As `full_set`, and each process's last final read has all acknowledged elements, because each node must."""
    adds, reads = _split(calls, ("add", "broadcast"), tuple | frozenset, "a set")
    _require(reads)
    yield from _repeats(adds, reads)
    finals = list({read.process: read for read in reads if read.final}.values())
    incomplete = list(_incomplete(adds, finals, _in_last_read(reads)))
    yield from incomplete
    if not finals:
        yield "not each process has a final read, so only the last read must be complete"
    elif not incomplete:
        yield from _stale_final_read([*finals, reads[-1]], "they were not acknowledged before it")
    yield from _set(adds, reads, _in_last_read(reads))


def _last(reads: list[Call], time_of: Callable[[Call], float]) -> list[Call]:
    """Return the reads that may be the last.  There are several if their processes have them at one time."""
    latest = floor(max(map(time_of, reads)))
    by_process = {read.process: read for read in reads if time_of(read) >= latest}
    return sorted(by_process.values(), key=attrgetter("start"))


def _elements(reads: list[Call]) -> set[Any]:
    return {element for read in reads for element in read.result or ()}


def _in_last_read(reads: list[Call]) -> set[Any]:
    return _elements(_last(reads, attrgetter("start")))


def _incomplete(adds: list[Call], finals: list[Call], in_last_read: set[Any]) -> Iterator[Anomaly]:
    """Yield the first element that each final read lacks.  `_set` reports those that the last read lacks, too."""
    acknowledged: dict[Any, Call] = {}
    for add in sorted(adds, key=attrgetter("end")):
        if add.ok and add.value in in_last_read:
            acknowledged.setdefault(add.value, add)
    for read in finals:
        elements = set(read.result or ())
        missing = next((add for element, add in acknowledged.items() if element not in elements), None)
        if missing is not None and missing.end < read.start:
            words = f"{show(missing.value)}, acknowledged in {named(missing.line)}, is not in the final read"
            place = f"of process {show(read.process)} ({named(read.line)})"
            yield Anomaly("lost", f"{words} {place}", [missing.line, read.line])


def _repeats(adds: list[Call], reads: list[Call]) -> Findings:
    """No read has an element twice.  Maelstrom lets a broadcast arrive twice, so there it is only noted."""
    repeating = [read for read in reads if len(set(read.result or ())) < len(read.result or ())]
    messages = any(add.action == "broadcast" for add in adds)
    for read in repeating[:1] if messages else repeating:
        words = f"{named(read.line)} reads {show(Counter(read.result).most_common(1)[0][0])} more than once"
        yield f"{words}, which Maelstrom allows" if messages else Anomaly("duplicated", words, [read.line])


def _stale_final_read(reads: list[Call], excuse: str) -> Findings:
    last = set(reads[-1].result or ())
    behind = (read for read in reads if read.final and not last.issubset(read.result or ()))
    if stale := next(behind, None):
        yield f"the final read in {named(stale.line)} lacks elements of the last read; {excuse}"


def _set(adds: list[Call], reads: list[Call], final: set[Any]) -> Findings:
    last, added = reads[-1], {add.value: add.start for add in reversed(adds)}
    known = {add.value: add for add in adds if add.end < last.start}
    seen: set[Any] = set()
    for read in sorted(reads, key=attrgetter("end")):
        elements = set(read.result or ())
        for element in sorted(elements - seen, key=repr):
            if added.get(element, inf) > read.end:
                words = f"{named(read.line)} reads {show(element)}, which was not added, or whose add failed"
                yield Anomaly("unexpected", words, [read.line])
            elif read.end < last.start:
                known.setdefault(element, read)
        seen |= elements
    yield from (_lost(element, call, last) for element, call in known.items() if element not in final)
    if not known and not final:
        raise Unknown("no element was acknowledged before the last read")


def _lost(element: Any, call: Call, last: Call) -> Anomaly:
    message = f"{show(element)}, known by the {call.action} in {named(call.line)}, is not in the last read"
    return Anomaly("lost", f"{message} ({named(last.line)})", [call.line, last.line])


def _counted(calls: Sequence[Call]) -> tuple[list[Call], list[Call]]:
    """Return the adds, with exact values, and the reads."""
    adds, reads = _split(calls, ("add",), Number, "a number")
    for add in adds:
        if amount(add.value) is None:
            raise ValueError(f"{named(add.line)}: an add has a number, and not {show(add.value)}")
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
        after = nextafter(read.end, inf)  # an add that begins as the read ends overlaps it
        least, most = surely_up(read.start) + maybe_down(after), maybe_up(after) + surely_down(read.start)
        if (found := amount(read.result or 0)) is None or not least <= found <= most:
            possible = f"{show_amount(least)} to {show_amount(most)}" if least < most else f"only {show_amount(least)}"
            words = f"{named(read.line)} reads {show(read.result)}; the adds allow {possible}"
            yield Anomaly("out-of-bounds", words, [read.line])
    if nil := next((read for read in reads if read.result is None), None):
        yield f"{named(nil.line)}: a read of nil counts as 0"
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
            yield Anomaly("impossible-sum", f"{named(read.line)} reads {show(read.result)}; {words}", [read.line])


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
    shape = "a map from account to balance, or a vector of balances"
    transfers, reads = _split(banks.with_maps(calls), ("transfer",), dict, shape)
    _require(reads)
    yield from banks.judge_reads(transfers, reads, total, negative_balances)


def unique_ids(calls: Sequence[Call]) -> Findings:
    """No two calls of `generate` get the same id.  An id is any value."""
    by_id: dict[Any, list[Call]] = defaultdict(list)
    for call in calls:
        if call.action != "generate":
            raise UnknownAction(call, ("generate",))
        if call.ok:
            by_id[call.result].append(call)
    for value, given in by_id.items():
        if len(given) > 1:
            lines = sorted(call.line for call in given)[:2]
            words = f"the id {show(value)} was given {len(given)} times, first in {all_named(lines)}"
            yield Anomaly("duplicated", words, lines)
    if sum(map(len, by_id.values())) < 2:
        raise Unknown("fewer than two ids were given")


INVARIANTS: dict[str, Callable[..., Findings]] = {
    "set": final_set,
    "set-full": full_set,
    "counter": counter,
    "bank": bank,
    "total-queue": total_queue,
    "broadcast": replicated_set,
    "g-set": replicated_set,
    "g-counter": eventual_counter,
    "pn-counter": eventual_counter,
    "unique-ids": unique_ids,
    "kafka": logs,
    "log": logs,
    "lease": leases,
}
_ALL_KEYS_AT_ONCE = ("lease",)
"""As in a run, it is enough for these that the keys together have tested something."""
