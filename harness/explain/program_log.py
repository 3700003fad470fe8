"""The log lines and the unhandled exceptions of the nodes' programs, in words."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from itertools import groupby

from checkers.history import History
from checkers.service.crashes import PROGRAM_EVENTS, Unhandled, is_exit_of, unhandled
from checkers.service.restarts import EXITED
from checkers.verdict import Anomaly
from checkers.words import clip, nodes
from harness.explain.event_words import EventWords
from harness.explain.timeline import log_rows, share_of_log
from harness.run.records.log import node_events, read_log

LINES_SHOWN, CHARACTERS_SHOWN = 6, 160
EXCEPTIONS_SHOWN, FRAMES_SHOWN, PLACES_SHOWN = 8, 4, 8


def relevant_lines(history: History, anomaly: Anomaly) -> list[str]:
    """Return a title and the few lines of the log that most likely explain the anomaly.  `show` has more."""
    log = read_log(history)
    rows = log_rows(EventWords(history), log, anomaly.events, LINES_SHOWN, stack_lines=0) if log else []
    if not rows:
        return []
    lines = (f"    {row.at_ns / 1e9:7.3f} s  {row.text}" for row in rows)
    return [f"the program's log ({share_of_log(rows, log)}):", *lines]


def exceptions_of(history: History) -> list[Unhandled]:
    restarted = {event.node for _, event in node_events(history, EXITED)}
    events = node_events(history, *PROGRAM_EVENTS)
    return unhandled([(number, event) for number, event in events if not is_exit_of(restarted, event)])


def traceback_lines(found: Unhandled, *, run: str = "") -> list[str]:
    places = [*found.nodes_by_where.items()] or [(found.where, found.nodes)]
    said = "; ".join(f"in {where} on {nodes(members)}" for where, members in places[:PLACES_SHOWN])
    more = f"; in {len(places) - PLACES_SHOWN} more" * (len(places) > PLACES_SHOWN)
    head = f"{found.kind}{'' if found.is_anomaly else ' (no anomaly)'}: {said}{more}{run}"
    runs = groupby(found.traceback, lambda line: line.startswith("File "))  # the exception and each of its causes
    lines = [line for _, run in runs for line in [*run][-FRAMES_SHOWN:]]
    return [head, *(f"    {clip(_short_path(line), 2 * CHARACTERS_SHOWN)}" for line in lines)]


def _short_path(line: str) -> str:
    return re.sub(r'^File "[^"]*-packages/', 'File "', line)


def first_tracebacks(tracebacks: Sequence[Iterable[str]]) -> list[str]:
    lines = [line for traceback in tracebacks[:EXCEPTIONS_SHOWN] for line in traceback]
    more = len(tracebacks) - EXCEPTIONS_SHOWN
    return [*lines, f"further exceptions: {more}, see --json"] if more > 0 else lines


def exception_lines(history: History) -> list[str]:
    """Return each distinct exception with the end of its traceback."""
    return first_tracebacks([traceback_lines(found) for found in exceptions_of(history)])
