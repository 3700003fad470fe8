"""Extracts from a history what the nodes' programs have logged, for log.txt and for the explanation of a failure.

The log has three sources among the nodes' events: single `log` events, batches of lines (MORE_LINES), and unhandled
exceptions or deadlocks with their tracebacks.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from checkers.history import FIRST_LINE, History, NodeEvent, Phase
from checkers.service.crashes import unhandled
from harness.subjects.adapter.log import MORE_LINES
from harness.support.output import plain


class Line(NamedTuple):
    """One log message, which may have several lines of text.

    `at_ns` counts from the start of the load.  `number` is the line of its event in history.jsonl.
    """

    at_ns: int
    number: int
    node: int
    level: str
    texts: list[str]

    def head(self) -> str:
        """Return the prefix with the time, the node and the level."""
        return f"{self.at_ns / 1e9:7.3f} s  node {self.node} {self.level}: "


def node_events(history: History, *names: str) -> list[tuple[int, NodeEvent]]:
    """Return the nodes' events that have one of `names`, each with its line number in history.jsonl."""
    numbered = enumerate(history.events, FIRST_LINE)
    return [(number, event) for number, event in numbered if type(event) is NodeEvent and event.name in names]


def load_start_of(history: History) -> int:
    """Return the time at which the load began, or 0 if it never did."""
    return next((event.t for event in history.events if isinstance(event, Phase) and event.phase == "load"), 0)


def read_log(history: History) -> list[Line]:
    """Return the log messages of all nodes, sorted by time.

    An event may be recorded some time after it happened.  So the times come from the nodes' monotonic clock.
    """
    events = node_events(history, "log", MORE_LINES, "exception", "deadlock", "clock")
    lines: list[Line] = []
    # A `clock` event gives the offset of the nodes' monotonic clock from the history's.
    clock_offset = next((event.monotonic - event.t for _, event in events if event.name == "clock"), 0)
    load_start = load_start_of(history) + clock_offset
    for number, event in events:
        if event.name == MORE_LINES:
            lines += _more_lines(event, number, load_start)
            continue
        level, texts = str(event.data.get("level")), str(event.data.get("text", "")).splitlines()
        for problem in unhandled([(number, event)]):
            level, texts = problem.kind, [f"in {problem.where}", *problem.traceback]
        if texts:
            lines.append(Line(event.monotonic - load_start, number, event.node, level, texts))
    return sorted(lines, key=lambda line: line.at_ns)  # the lines of one moment keep their order


def _more_lines(event: NodeEvent, number: int, load_start: int) -> Iterator[Line]:
    """Yield the messages of a batch, whose event has three parallel lists.  Malformed entries are skipped."""
    columns = [event.data.get(name) for name in ("after_ns", "levels", "texts")]
    for after_ns, level, text in zip(*(column if isinstance(column, list) else () for column in columns), strict=False):
        if isinstance(after_ns, int) and (texts := str(text).splitlines()):
            yield Line(event.monotonic + after_ns - load_start, number, event.node, str(level), texts)


def log_lines(history: History) -> list[str]:
    """Return the text of log.txt.  The further lines of a message are indented under its first."""
    return [
        plain((" " * 13 if index else line.head()) + text)
        for line in read_log(history)
        for index, text in enumerate(line.texts)
    ]
