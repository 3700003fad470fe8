"""The times when the machine had no idle CPU, and whose load filled it.

A node without a CPU is late, so it gets more time (`stuck`).  Other lateness in such a time is unknown.
If the load came from outside the run, another try may decide.  If the run itself filled the machine, the load may be a
part of the bug.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from checkers.evidence.spans import Span
from checkers.verdict import Doubt

NO_PROCESSOR = "the machine had no idle CPU"
OWN_LOAD = "the run itself filled the machine"


class Starved(NamedTuple):
    """A time when the machine of `node` had no idle CPU.  `own`: the run would have filled it alone."""

    node: int
    span: Span
    own: bool


def lasted(starved: Iterable[Starved], when: Span) -> int:
    """How much of `when` these times cover (ns), on the machine where they cover most."""
    covered: Counter[int] = Counter()
    for node, span, _ in starved:
        covered[node] += max(0, min(span.end, when.end) - max(span.begin, when.begin))
    return max(covered.values(), default=0)


def doubt(starved: list[Starved], when: Span, *, share: float = 0.5) -> Doubt | None:
    """A doubt about lateness if these times cover at least `share` of `when`, else None.

    The load is "outside" only if outside load alone covers that share, and more than the run's own load.
    """
    total, whole = lasted(starved, when), when.end - when.begin
    if not total or total < share * whole:
        return None
    own = lasted((time for time in starved if time.own), when)
    message = f"{NO_PROCESSOR} for {total / 1e6:.0f} of {whole / 1e6:.0f} ms"
    if total - own >= share * whole and total - own > own:
        return Doubt("outside", message)
    return Doubt("own", f"{message}, and for {own / 1e6:.0f} ms {OWN_LOAD}")
