"""Decides whether a server may have crashed only because a call or a flag is absent in virtual time.

Most programs try such a call at their start, and then take another way.  A later crash of these programs is their own.
So an absent call is in doubt only for a moment after its first use in the whole run.  If the set-up has used the call,
it is never in doubt.
"""

from __future__ import annotations

from collections.abc import Iterable
from math import inf

from harness.plan.limits import SECOND

IN_DOUBT_NS = SECOND
"""A server may log, sync and wait for its threads before it ends."""


class AbsentCalls:
    """The absent calls of all nodes, by names such as "ioctl(FS_IOC_SETFLAGS)"."""

    def __init__(self) -> None:
        self._in_doubt_until: dict[str, float] = {}

    def note(self, name: str, now: int) -> None:
        self._in_doubt_until.setdefault(name, now + IN_DOUBT_NS)

    def end_set_up(self) -> None:
        self._in_doubt_until = dict.fromkeys(self._in_doubt_until, -inf)

    def in_doubt(self, names: Iterable[str], now: int) -> list[str]:
        """Return those of a crashed server's absent calls that may be the cause."""
        return [name for name in names if self._in_doubt_until.get(name, -inf) >= now]
