"""Divides a map into the parts that `last_writes` judges, as it judges a flag or the elements of a set.

A *path* names a part.  ("a:orset",) is the entry with the key "a" and that type, and ("a:orset", 1) is an element of
its set.  An entry is present while it has an update, even if its value is empty.

A counter has no further parts.  `counter_ranges` gives the values that it may have.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from checkers.evidence.operations import Operation
from checkers.words import short

Path = tuple[Any, ...]
ABSENT, PRESENT = None, True
SETS = ("gset", "orset", "rwset")
COUNTERS = ("gcounter", "pncounter")
VALUE = "value"
"""Ends the path of the value of a flag or a register."""
EMPTY = ()
"""Stands for the value of an empty register.  No write explains it, because a remove takes the whole entry."""


class Written(NamedTuple):
    """What a write gives to one part.  If it `wins`, it stays until a write that has seen it."""

    value: Any
    wins: bool = False
    is_permanent: bool = False
    """Whether it may still show after a later write of its own node."""
    amount: int = 0
    """What it adds to a counter."""


def written_parts(action: str, value: Any, paths: Iterable[Path], within: Path = ()) -> Iterator[tuple[Path, Written]]:
    """Yield what one write gives to each part of the map at `within`.  `paths` are the parts that it may remove."""
    if action == "remove":
        depth = len(within)
        for path in paths:
            if len(path) > depth and path[:depth] == within and path[depth].rpartition(":")[0] == value:
                yield path, Written(ABSENT)
        return
    key, type, inner_action, argument = value
    entry = (*within, f"{key}:{type}")
    amount = argument if type in COUNTERS else 0
    yield entry, Written(PRESENT, wins=True, amount=-amount if inner_action == "decrement" else amount)
    is_added = inner_action in ("add", "enable")
    element = Written(PRESENT, wins=type != "rwset") if is_added else Written(ABSENT)
    if type == "ormap":
        yield from written_parts(inner_action, argument, paths, entry)
    elif type in SETS:
        yield (*entry, argument), element
    elif type == "ewflag":
        yield (*entry, VALUE), element
    elif type == "mvregister":  # it does not win: a remove may take it, and leave an older concurrent write
        yield (*entry, VALUE), Written(argument)
    elif type == "lwwregister":  # a clock that steps back lets the earlier write win
        yield (*entry, VALUE), Written(argument, is_permanent=True)


def shown_parts(entries: dict[str, Any], within: Path = ()) -> Iterator[tuple[Path, list[Any]]]:
    """Yield the values that a read of a map shows for each part."""
    for name, value in entries.items():
        entry, type = (*within, name), name.rpartition(":")[2]
        yield entry, [PRESENT]
        if type == "ormap":
            yield from shown_parts(value, entry)
        elif type in SETS:
            yield from (((*entry, element), [PRESENT]) for element in value)
        elif type == "ewflag":
            yield (*entry, VALUE), [PRESENT if value else ABSENT]
        elif type == "mvregister":
            yield (*entry, VALUE), value or [EMPTY]
        elif type == "lwwregister":
            yield (*entry, VALUE), [EMPTY if value is None else value]


def counter_ranges(writes: Sequence[Operation], included: set[int], paths: Iterable[Path]) -> dict[Path, range]:
    """Return the values that each counter may have in a read after `writes`.

    The read has the writes whose numbers are `included`.  Such an update surely counts if each remove of its counter
    had ended before the update began.  Any other update may count or not.
    """
    removed_until: dict[Path, int] = defaultdict(int)
    updates: dict[Path, list[tuple[Operation, int]]] = defaultdict(list)
    for write in writes:
        for path, written in written_parts(write.action, write.value, paths):
            if written.value is ABSENT:
                removed_until[path] = max(removed_until[path], write.over_by)
            elif written.amount:
                updates[path].append((write, written.amount))
    ranges = {}
    for path, amounts in updates.items():
        low = high = 0
        for write, amount in amounts:
            surely_counts = write.number in included and write.start_ns > removed_until[path]
            low += amount if surely_counts else min(amount, 0)
            high += amount if surely_counts else max(amount, 0)
        ranges[path] = range(low, high + 1)
    return ranges


def value_at(entries: dict[str, Any], path: Path) -> Any:
    """Return what a read of a map shows for an entry, or ABSENT."""
    value = entries.get(path[0], ABSENT)
    return value if value is ABSENT or len(path) == 1 else value_at(value, path[1:])


def describe(path: Path, value: Any) -> str:
    """Return what a read says about a part, such as "lacks 1 in 'a:orset'"."""
    place = " in ".join(short(step) for step in reversed(path) if step is not VALUE)
    if path[-1] is not VALUE:
        return f"lacks {place}" if value is ABSENT else f"shows {place}"
    return f"lacks the value of {place}" if value in (ABSENT, EMPTY) else f"shows {short(value)} in {place}"
