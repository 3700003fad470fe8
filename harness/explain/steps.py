"""The steps of a schedule as lines.  A long schedule is folded, operations before faults, and no step is dropped."""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from itertools import groupby
from math import inf
from operator import attrgetter
from typing import NamedTuple

from checkers.words import clip, counted, duration, nodes

STEPS_SHOWN = 15
REPEATS_MIN = 4
Clock = Callable[[float], str]


class Step(NamedTuple):
    """An operation on `node`, or a fault if that is None.  `at_ns` is infinite while a trigger decides the time."""

    at_ns: float
    text: str
    kind: str
    node: int | None = None
    object: str = ""
    length_ns: float = inf
    stands_alone: bool = False
    """Whether the step has a line of its own, however long the schedule is."""
    overlaps: bool = False
    """Whether the operation began before the previous operation had its answer."""


def clock(times_ns: Iterable[float]) -> Clock:
    """Return a format for these times, with enough digits to tell them apart."""
    times = set(times_ns)
    digits = next((n for n in range(3, 9) if len({f"{time / 1e9:.{n}f}" for time in times}) == len(times)), 9)
    return lambda time: f"{time / 1e9:{digits + 4}.{digits}f} s" if time < inf else "triggered".rjust(digits + 6)


def step_lines(steps: Iterable[Step]) -> list[str]:
    """Return the steps by time.

    Beside those that stand alone, there are at most STEPS_SHOWN lines, or one for each kind of fault and one more.
    """
    ordered = sorted(steps, key=attrgetter("at_ns"))
    for fold in (_repeats, _between_faults, _each_fault, _each_kind):
        if len(groups := fold([step for step in ordered if not step.stands_alone])) <= STEPS_SHOWN:
            break
    places = {id(step): place for place, step in enumerate(ordered)}
    groups = sorted(
        [*groups, *([step] for step in ordered if step.stands_alone)], key=lambda group: places[id(group[0])]
    )
    when = clock(group[0].at_ns for group in groups)
    lines, before = [], None
    for group in groups:
        at = group[0].at_ns
        label = when(at)
        if at == before and at < inf:
            word = "meanwhile" if group[0].overlaps else "and then"
            label = word.rjust(len(label))
        lines.append(f"    {label}  {_text(group)}")
        before = at
    return lines


def _repeats(steps: Sequence[Step]) -> list[list[Step]]:
    groups: list[list[Step]] = []
    for (node, _, _), run in groupby(steps, attrgetter("node", "kind", "object")):
        alike = list(run)
        groups += [alike] if node is not None and len(alike) >= REPEATS_MIN else [[step] for step in alike]
    return groups


def _between_faults(steps: Sequence[Step]) -> list[list[Step]]:
    edges = sorted(at for step in steps if step.node is None for at in (step.at_ns, step.at_ns + step.length_ns))
    return _grouped(steps, lambda step: step if step.node is None else bisect_right(edges, step.at_ns))


def _each_fault(steps: Sequence[Step]) -> list[list[Step]]:
    return _grouped(steps, lambda step: step if step.node is None else None)


def _each_kind(steps: Sequence[Step]) -> list[list[Step]]:
    return _grouped(steps, lambda step: step.kind if step.node is None else None)


def _grouped(steps: Sequence[Step], key: Callable[[Step], object]) -> list[list[Step]]:
    groups: dict[object, list[Step]] = {}
    for step in steps:
        groups.setdefault(key(step), []).append(step)
    return list(groups.values())


def _text(group: Sequence[Step]) -> str:
    first, last = group[0], group[-1]
    if len(group) == 1:
        return first.text
    within = f" within {duration((last.at_ns - first.at_ns) / 1e9)}" if first.at_ns < last.at_ns < inf else ""
    if first.node is None:
        ends = (pick(step.length_ns for step in group[1:]) for pick in (min, max))
        lengths = dict.fromkeys(duration(end / 1e9) if end < inf else "the rest of the load" for end in ends)
        lasting = f", for {' to '.join(lengths)}" if first.length_ns else ""
        return f"{first.text}; {first.kind} {counted(len(group) - 1, 'more time')}{within}{lasting}"
    if len({(step.node, step.kind, step.object) for step in group}) == 1:
        return f"{first.text}; and {len(group) - 1} more like it{within}"
    actions = ", ".join(f"{count} {kind}" for kind, count in Counter(step.kind for step in group).most_common())
    where = nodes({step.node for step in group if step.node is not None})
    return f"{where}: {len(group)} operations{within}: {clip(actions, 80)}"
