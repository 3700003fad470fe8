"""The nodes' logs on the page of a run."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from checkers.history import History
from checkers.queue.job_effects import queues_of
from checkers.verdict import Anomaly
from checkers.words import VALUE_SHOWN, clip
from harness.backends.simulator.messages import Messages
from harness.explain.copies import repeated_element
from harness.explain.event_words import EventWords
from harness.explain.job_trail import followed_job, trail_of
from harness.explain.timeline import Row, event_rows, log_rows, merged, message_rows
from harness.report.html import Markup, joined, lines, tag
from harness.run.records.log import read_log

LOG_ROWS, MESSAGE_ROWS, STACK_LINES = 60, 20, 30
LINES_MAX = 4000
"""A page has the beginning and the end of a longer log, and a link to the file."""


def between_the_events(
    history: History, anomaly: Anomaly, messages: Messages | None, log_address: str
) -> Iterator[Markup]:
    """Yield a table of the faults and operations with log lines and messages between them, if there are any."""
    log = read_log(history)
    if not log and messages is None:
        return
    words = EventWords(history)
    job = followed_job(words.evidence, anomaly)
    if job is not None:  # its way has the messages that matter
        messages = None
    logged = log_rows(words, log, anomaly.events, LOG_ROWS, stack_lines=STACK_LINES)
    inside = [*logged, *message_rows(words, messages, anomaly.events, MESSAGE_ROWS, repeated_element(anomaly))]
    if not inside:
        return
    yield tag("h3", "What the nodes logged and sent meanwhile")
    rows = merged(event_rows(words, anomaly.events, anomaly.data.get("element", job)), inside)
    yield _table(rows, words.begin_ns)
    if logged:
        share = f"These are {len(logged)} of {len(log):,} log lines: the most severe, the rarest and the nearest. "
        yield tag("p", share, tag("a", "The whole log", href=log_address), class_="soft")


def way_of_the_job(history: History, anomaly: Anomaly, messages: Messages | None) -> Iterator[Markup]:
    """Yield nothing unless the anomaly is about a job."""
    if not queues_of(history.header):
        return
    words = EventWords(history)
    if trail := trail_of(words, anomaly, read_log(history), messages, count=LOG_ROWS):
        yield tag("h3", f"The way of {clip(trail.job, VALUE_SHOWN)}")
        yield _table(trail.rows, words.begin_ns)
        yield from (tag("p", f"{note.capitalize()}.", class_="soft") for note in trail.notes)


def _table(rows: Sequence[Row], begin_ns: int) -> Markup:
    table = tag("table", tag("tbody", *(_row(row, begin_ns) for row in rows)), class_="story")
    return tag("div", table, class_="scroll", tabindex="0")


def _row(row: Row, begin_ns: int) -> Markup:
    """The times are those of the diagram above, which count from the start of the run."""
    when = tag("td", f"{(row.at_ns + begin_ns) / 1e9:.3f} s", class_="number")
    text = Markup("\n".join([joined(row.text), *(joined(f"    {frame}") for frame in row.stack)]))
    line = tag("td", f"line {row.number}" if row.number else "", class_="soft")
    return tag("tr", line, when, tag("td", text), class_="fatal" if row.is_fatal else row.kind)


def whole_log(title: str, log: Sequence[str], address: str) -> Markup:
    if (left_out := len(log) - LINES_MAX) > 0:
        log = [*log[: LINES_MAX // 2], f"({left_out:,} lines are only in the file)", *log[-LINES_MAX // 2 :]]
    return tag("details", tag("summary", title), tag("p", tag("a", "The file", href=address)), lines(log))
