"""Says what a command is doing while it would otherwise be silent, also in a log.

Long work waits in calls that report nothing, such as the start of a container.  So it only declares itself, by
`doing`, and a thread prints the line.  Activities nest: a line has the outermost and the innermost, such as
"resets: starting the nodes (30 s)".  Short work prints nothing, and neither does a worker process.
"""

from __future__ import annotations

import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from multiprocessing import parent_process

from harness.support.output import say

FIRST_LINE_S, LINE_EVERY_S, LOOK_EVERY_S = 10.0, 20.0, 0.25

Words = str | Callable[[], str]
"""A function is called in the thread that prints."""


class _Activities(threading.local):
    def __init__(self) -> None:
        self.open: list[Words] = []


_activities = _Activities()


@contextmanager
def doing(words: Words, *, show: Callable[[str], None] | None = None, silent: bool = False) -> Iterator[None]:
    """Declare an activity while the block runs.

    Only the options of the outermost activity count.  With `show`, that function gets the words in place of a line on
    stderr.  A `silent` activity prints its own lines.
    """
    activities = _activities.open
    activities.append(words)
    ended, reporter = threading.Event(), None
    try:
        if len(activities) == 1 and not silent and parent_process() is None:
            reporter = threading.Thread(target=_report, args=(activities, show, ended), name="activity", daemon=True)
            reporter.start()
        yield
    finally:
        ended.set()
        activities.remove(words)
        if reporter is not None and reporter.is_alive():
            reporter.join()


@contextmanager
def working_on(what: str) -> Iterator[None]:
    """As `doing`, unless an activity is open.  That one then names the work."""
    if _activities.open:
        yield
    else:
        with doing(what):
            yield


def _report(activities: list[Words], show: Callable[[str], None] | None, ended: threading.Event) -> None:
    begun = time.monotonic()
    due = begun + FIRST_LINE_S
    while not ended.wait(LOOK_EVERY_S if show is not None else min(max(0.0, due - time.monotonic()), LINE_EVERY_S)):
        now, words = time.monotonic(), _in_words(list(activities))
        if show is not None:
            show(words)
        elif now >= due and words:
            due = now + LINE_EVERY_S
            with suppress(OSError, ValueError):  # the work goes on if nobody reads stderr
                say(f"{words} ({now - begun:.0f} s)", file=sys.stderr)


def _in_words(activities: list[Words]) -> str:
    ends = [*activities[:1], *activities[1:][-1:]]
    return ": ".join(dict.fromkeys(words if isinstance(words, str) else words() for words in ends))
