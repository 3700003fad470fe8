"""The time of a write to a register, which decides which write is the last.

It has to meet two demands.  With right clocks, the later write wins, also if neither node has seen the other's write.
And whatever the clocks say, a write replaces the value that its node had.

So a time is a short list of wall clocks, and times compare like words in a dictionary.  With right clocks the list is
only [the writer's clock].  If the register's time is ahead of that clock, the write keeps it as a prefix:

    a clock that is a year ahead writes     [2031]
    a right clock replaces that write       [2031, 2030-03-01]
    another one does so too, a day later    [2031, 2030-03-02]

So later writes still win after a wrong clock has written.  Nothing is counted up, so a Byzantine node cannot exhaust
the numbers.  It can fill the list.  The next write then keeps the time, and wins by the clock of its commit, which is
above all clocks in its past (`dot.Stamp`).

The commit's clock alone would not do: it gains at most ten minutes per commit, so it does not tell the time of day.
"""

from __future__ import annotations

from itertools import takewhile
from typing import Annotated, TypeAlias

from msgspec import Meta

CLOCKS_MAX = 4
MICROSECONDS_MAX = 2**53
"""Every JSON reader can represent integers up to this one exactly.  It is in the year 2255."""

WriteTime: TypeAlias = tuple[int, ...]
"""Wall clocks, in microseconds since 1970.  The empty time is before all others."""
CheckedWriteTime: TypeAlias = Annotated[
    tuple[Annotated[int, Meta(ge=0, le=MICROSECONDS_MAX)], ...], Meta(max_length=CLOCKS_MAX)
]


def time_after(seen: WriteTime, wall_ns: int) -> WriteTime:
    """The time of a write that is made at `wall_ns`, to a register with the time `seen`.  It is not below `seen`."""
    wall = min(max(wall_ns // 1000, 0), MICROSECONDS_MAX)
    ahead = tuple(takewhile(lambda clock: clock >= wall, seen))
    if len(ahead) == CLOCKS_MAX:
        return ahead
    return (*ahead, wall)


def time_of_clock(clock: int) -> WriteTime:
    """The time of a write whose commit has only a clock.  Such writes keep their order."""
    milliseconds = clock >> 16
    return (min(milliseconds * 1000, MICROSECONDS_MAX),)
