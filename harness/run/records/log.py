"""The log of the nodes' programs, as a history has it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from checkers.history import FIRST_LINE, History, NodeEvent, Phase
from checkers.service.crashes import unhandled
from harness.subjects.adapter.log import MORE_LINES
from harness.support.output import plain


class Line(NamedTuple):
    """`at_ns` counts from the start of the load.  `number` is the line in the history."""

    at_ns: int
    number: int
    node: int
    level: str
    texts: list[str]

    def head(self) -> str:
        return f"{self.at_ns / 1e9:7.3f} s  node {self.node} {self.level}: "


def node_events(history: History, *names: str) -> list[tuple[int, NodeEvent]]:
    numbered = enumerate(history.events, FIRST_LINE)
    return [(number, event) for number, event in numbered if type(event) is NodeEvent and event.name in names]


def load_start_of(history: History) -> int:
    return next((event.t for event in history.events if isinstance(event, Phase) and event.phase == "load"), 0)


def read_log(history: History) -> list[Line]:
    """An event may be recorded late, so its time comes from the node's monotonic clock."""
    events = node_events(history, "log", MORE_LINES, "exception", "deadlock", "clock")
    lines: list[Line] = []
    zero = load_start_of(history) + next((event.monotonic - event.t for _, event in events if event.name == "clock"), 0)
    for number, event in events:
        if event.name == MORE_LINES:
            lines += _more_lines(event, number, zero)
            continue
        level, texts = str(event.data.get("level")), str(event.data.get("text", "")).splitlines()
        for found in unhandled([(number, event)]):
            level, texts = found.kind, [f"in {found.where}", *found.traceback]
        if texts:
            lines.append(Line(event.monotonic - zero, number, event.node, level, texts))
    return sorted(lines, key=lambda line: line.at_ns)  # the lines of one moment keep their order


def _more_lines(event: NodeEvent, number: int, zero: int) -> Iterator[Line]:
    columns = [event.data.get(name) for name in ("after_ns", "levels", "texts")]
    for after_ns, level, text in zip(*(column if isinstance(column, list) else () for column in columns), strict=False):
        if isinstance(after_ns, int) and (texts := str(text).splitlines()):
            yield Line(event.monotonic + after_ns - zero, number, event.node, str(level), texts)


def log_lines(history: History) -> list[str]:
    """Return the whole log of all nodes, by time."""
    return [
        plain((" " * 13 if index else line.head()) + text)
        for line in read_log(history)
        for index, text in enumerate(line.texts)
    ]
