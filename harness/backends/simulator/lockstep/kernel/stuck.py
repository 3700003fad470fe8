"""The error for a program that virtual time cannot follow."""

from __future__ import annotations

COMPUTING_MAX_S = 3.0
"""In processor time, so that a busy machine does not look like a loop."""


class Stuck(Exception):
    """The program does something that virtual time cannot follow.  The message is one line with the cause."""


class EndlessLoop(Stuck):
    """`doing` says what the thread `tid` does.  `Program` puts its name and its stack into the message."""

    def __init__(self, doing: str, tid: int) -> None:
        super().__init__(f"a thread {doing}")
        self.doing, self.tid = doing, tid


def refuse(what: str) -> Stuck:
    return Stuck(f"the program uses {what}, which virtual time does not support")
