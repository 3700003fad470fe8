"""A call of a file with all that its two events say.  Most models need only the calls that may have taken effect."""

from __future__ import annotations

from typing import Any

from checkers.calls import Call
from checkers.jepsen.fields import NO_MARKS, Marks

MODELS_OF_ATTEMPTS = ("kafka", "log", "lease")
"""These also get the failed calls: an aborted transaction has polled, and a refused release still ends a hold."""


class Attempt(Call, gc=False):
    """A failed attempt is not `ok`, and has no end, like one with an unknown outcome.

    `reported` is the value of a completion that is not `ok`.  `marks` is None in a log, which prints no such fields.
    """

    failed: bool = False
    reported: Any = None
    marks: Marks | None = NO_MARKS
