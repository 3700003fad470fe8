"""What a pass of the shrinker is, and the loops of which passes are made.

A *pass* is a generator of choices.  A *choice* has candidates that were all made from the best plan, the most wanted
one first.  The shrinker runs them, several at once if runs are slow, until one still shows the anomaly.  That one
becomes the best plan, and the others are outdated.  Only then does the pass go on.  So a pass that calls `best()` after
a `yield` builds on its own success, and `best() is candidate` tells it that the candidate was accepted.

A choice of one candidate keeps only one processor busy.  So `each` makes long choices of independent changes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import TypeVar

from harness.plan.plan import Plan
from harness.shrink.parts import part_lengths, parts_from_end

T = TypeVar("T")
Best = Callable[[], Plan]
Change = Callable[[Plan], Plan]
Choice = Iterable[Plan]
Pass = Iterator[Choice]


def each(best: Best, changes: Sequence[Change]) -> Pass:
    """Try each change once, on the plan that is the best one at its turn."""
    while changes:
        before = best()
        made: list[Plan] = []
        yield _applied(changes, before, made)
        if best() is before:
            return
        accepted = next(place for place, candidate in enumerate(made) if candidate is best())
        changes = changes[accepted + 1 :]


def _applied(changes: Sequence[Change], plan: Plan, made: list[Plan]) -> Iterator[Plan]:
    for change in changes:
        made.append(change(plan))
        yield made[-1]


def until_refused(best: Best, candidates_of: Callable[[Plan], Choice]) -> Pass:
    """Begin again with the candidates of each accepted plan, until none is accepted."""
    before = None
    while best() is not before:
        before = best()
        yield candidates_of(before)


def fewer(
    best: Best,
    items_of: Callable[[Plan], Sequence[T]],
    with_items: Callable[[Plan, tuple[T, ...]], Plan],
    *,
    parts_max: int = 0,
) -> Pass:
    """Delete all items of the plan, then each half, each quarter, and so on: down to single items, or to `parts_max`.

    This is ddmin: Zeller and Hildebrandt, "Simplifying and isolating failure-inducing input", IEEE TSE 28, 2002.
    """

    def without(part: range, plan: Plan) -> Plan:
        items = items_of(plan)
        return with_items(plan, (*items[: part.start], *items[part.stop :]))

    for length in part_lengths(len(items_of(best())), parts_max):
        parts = parts_from_end(len(items_of(best())), length)
        yield from each(best, [partial(without, part) for part in parts])


def shortest_beginning(
    best: Best, items_of: Callable[[Plan], Sequence[T]], with_items: Callable[[Plan, Sequence[T]], Plan]
) -> Pass:
    """Bisect for the last item that the anomaly needs.  A run stays the same until its first deleted item."""
    too_few, enough = -1, len(items_of(best()))
    while enough - too_few > 1:
        middle = (too_few + enough) // 2
        candidate = with_items(best(), items_of(best())[:middle])
        yield [candidate]
        if best() is candidate:
            enough = middle
        else:
            too_few = middle
