"""What led to an anomaly, by time: faults and operations, and between them the nodes' log lines and messages.

`show` prints these rows, and the run's page has them as a table.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Sequence
from typing import Literal, NamedTuple

from checkers.history import FIRST_LINE, Element, FaultEvent, NodeEvent
from checkers.words import clip, counted, duration
from harness.backends.registry import has_virtual_time
from harness.backends.simulator.messages import Message, Messages
from harness.backends.simulator.tcpip.stack import shows_content
from harness.explain.copies import carriers
from harness.explain.event_choice import around, with_invocations
from harness.explain.event_words import EventWords
from harness.explain.log_choice import Entry, Focus, chosen_entries
from harness.explain.steps import clock
from harness.run.records.log import Line
from harness.subjects.adapter.log import PRINT
from harness.support.log_text import Severity, shape_of

CHARACTERS_SHOWN, STACK_LINES = 200, 12
LATE_ON_REAL_NODES_NS = 100_000_000
MESSAGES_WITHIN_NS = 1_000_000_000
"""A message is shown only if a cited event is so near."""
LATE_MESSAGE_NS = 500_000_000


class Row(NamedTuple):
    """`at_ns` counts from the start of the load.  Only an event has a `number`, which is its line in the history."""

    at_ns: int
    kind: Literal["event", "cited", "fault", "logged", "message"]
    text: str
    number: int = 0
    stack: Sequence[str] = ()
    is_fatal: bool = False
    is_effect: bool = False
    """An answer or a crash follows the log lines of its moment.  A request or a fault precedes them."""


def event_row(words: EventWords, line: int, *, is_cited: bool, element: Element | None = None) -> Row:
    event = words.event(line)
    is_answer = line in words.operations and words.operations[line].completed_at == line
    is_effect = is_answer or (isinstance(event, NodeEvent) and event.name != "started")
    row = Row(_time(words, line), "event", words.say(line, element), line, is_effect=is_effect)
    if is_cited:
        return row._replace(kind="cited")
    return row._replace(kind="fault") if isinstance(event, FaultEvent) else row


def event_rows(words: EventWords, cited: list[int], element: Element | None) -> list[Row]:
    lines = with_invocations(words, around(words, cited))
    return [event_row(words, line, is_cited=line in cited, element=element) for line in lines]


def log_rows(
    words: EventWords, log: Sequence[Line], cited: list[int], count: int, *, stack_lines: int = STACK_LINES
) -> list[Row]:
    """Return at most `count` rows.  Only the first fatal line has its stack, since all nodes often die alike."""
    if not log:
        return []
    rows = []
    for entry in chosen_entries(log, _focus(words, cited, end_ns=log[-1].at_ns), count):
        is_fatal = entry.severity is Severity.FATAL
        stack = [text for text in entry.stack if text.strip()]
        if is_fatal and stack and stack_lines and entry.line.level == PRINT:
            shown = [clip(text.expandtabs(4), CHARACTERS_SHOWN) for text in stack[:stack_lines]]
            rows.append(Row(entry.line.at_ns, "logged", _log_text(words, entry, ""), stack=shown, is_fatal=True))
            stack_lines = 0
        else:
            rows.append(
                Row(entry.line.at_ns, "logged", _log_text(words, entry, _telling_line(stack)), is_fatal=is_fatal)
            )
    return rows


def _telling_line(stack: Sequence[str]) -> str:
    """A traceback of Python ends with its exception.  Other stacks begin with what matters."""
    if not stack:
        return ""
    is_python = any(text.lstrip().startswith('File "') for text in stack)
    return stack[-1 if is_python else 0].strip()


def _log_text(words: EventWords, entry: Entry, of_stack: str) -> str:
    level = "" if entry.line.level == PRINT else f"{entry.line.level} "
    text = " ".join((f"{entry.words} ... {of_stack}" if of_stack else entry.words).split())
    return f"{words.names.of(entry.line.node)} | {level}{clip(text, CHARACTERS_SHOWN)}{_repeats(entry.count)}"


def _repeats(count: int) -> str:
    return f"  (and {count - 1:,} like it)" if count > 1 else ""


def share_of_log(rows: Sequence[Row], log: Sequence[Line]) -> str:
    return f"{len(rows)} of {len(log):,} log lines; the whole log is in log.txt"


def message_rows(
    words: EventWords, record: Messages | None, cited: list[int], count: int, repeated: Element | None = None
) -> list[Row]:
    """Return at most `count` messages near the cited events.  Up to half of them are shown because they came late.

    If an element is `repeated`, and messages name it, only these are shown.
    """
    if record is None or not cited:
        return []
    focus = _focus(words, cited, end_ns=0)
    begin, end = (words.begin_ns + pick(focus.cited_ns) for pick in (min, max))
    if copying := carriers(record.messages, repeated, begin=begin, end=end)[:count]:
        return [message_row(words, message, times=1) for message in copying]
    late = _late_messages(words, record, focus)[: count // 2]
    return [*late, *_readable_messages(words, record, focus)[: count - len(late)]]


def _late_messages(words: EventWords, record: Messages, focus: Focus) -> list[Row]:
    """Return the oldest message of each link that has reached a cited node just before the contradiction.

    A node may take an old answer for a new one.  So such a message matters even if its content cannot be read.
    """
    end_ns = max(focus.cited_ns)
    by_link: dict[tuple[int, int], list[Row]] = {}
    for message in record.messages:  # in the order of their sending
        if message.fate != "delivered" or message.arrived is None or message.target not in focus.nodes:
            continue
        arrived_ns = message.arrived - words.begin_ns
        age_ns = message.arrived - message.sent
        if age_ns >= LATE_MESSAGE_NS and end_ns - MESSAGES_WITHIN_NS <= arrived_ns <= end_ns:
            text = f"{_way(words, message)} (arrives after {duration(age_ns / 1e9)}): {message.label}"
            by_link.setdefault((message.source, message.target), []).append(Row(arrived_ns, "message", text))
    rows = []
    for oldest, *others in by_link.values():
        more = f"  (and {counted(len(others), 'more late message')})" if others else ""
        rows.append(oldest._replace(text=oldest.text + more))
    return sorted(rows, key=lambda row: row.at_ns, reverse=True)


def _readable_messages(words: EventWords, record: Messages, focus: Focus) -> list[Row]:
    """Return those of the cited nodes, the nearest to a cited event first, with repeats folded."""
    end_ns = max(focus.cited_ns)

    def distance(message: Message) -> int:
        return min(abs(message.sent - words.begin_ns - at) for at in focus.cited_ns)

    groups: dict[tuple[int, int, str, str], list[Message]] = {}
    for message in record.messages:
        is_of_cited_node = message.source in focus.nodes or message.target in focus.nodes
        is_near = message.sent - words.begin_ns <= end_ns and distance(message) <= MESSAGES_WITHIN_NS
        if is_of_cited_node and is_near and shows_content(message.label):
            key = message.source, message.target, shape_of(message.label), message.fate
            groups.setdefault(key, []).append(message)
    folded = [(min(group, key=distance), len(group)) for group in groups.values()]
    nearest_first = sorted(folded, key=lambda pair: distance(pair[0]))
    return [message_row(words, message, times=times) for message, times in nearest_first]


def message_row(words: EventWords, message: Message, *, times: int) -> Row:
    fate = "" if message.fate == "delivered" else f" ({message.fate})"
    text = f"{_way(words, message)}{fate}: {message.label}{_repeats(times)}"
    return Row(message.sent - words.begin_ns, "message", text)


def _way(words: EventWords, message: Message) -> str:
    return f"{words.names.of(message.source)} → {words.names.of(message.target)}"


def _time(words: EventWords, line: int) -> int:
    return round(words.seconds(line) * 1e9)


def _focus(words: EventWords, cited: list[int], *, end_ns: int) -> Focus:
    """An anomaly that cites no event is looked for at `end_ns`."""
    cited = [line for line in cited if 0 <= line - FIRST_LINE < len(words.evidence.events)]
    shown = around(words, cited)
    lines, nodes = set[int](), set[int]()
    for line in set(cited).intersection(shown):
        lines.add(line)
        if (operation := words.operations.get(line)) is not None:
            lines.add(operation.invoked_at)
            nodes.add(operation.node)
        elif isinstance(event := words.event(line), NodeEvent):
            nodes.add(event.node)
    others = [_time(words, line) for line in shown if line not in lines]
    late_ns = 0 if has_virtual_time(words.evidence.header.backend) else LATE_ON_REAL_NODES_NS
    return Focus([_time(words, line) for line in lines] or [end_ns], others, nodes, late_ns)


def merged(events: Sequence[Row], inside: Iterable[Row]) -> list[Row]:
    """Put the rows `inside` between the events, which keep the order of the history."""
    waiting = deque(sorted(inside, key=lambda row: row.at_ns))
    rows = []
    for event in events:
        while waiting and (waiting[0].at_ns < event.at_ns or (waiting[0].at_ns == event.at_ns and event.is_effect)):
            rows.append(waiting.popleft())
        rows.append(event)
    return [*rows, *waiting]


def row_lines(rows: Sequence[Row]) -> list[str]:
    """Return the rows for a terminal.  Only the events decide how many digits the times need."""
    when = clock(round(row.at_ns, -3) for row in rows if row.number)
    lines = []
    for row in rows:
        head = f"{'>' if row.kind == 'cited' else ' '}{row.number or '':6} {when(row.at_ns)}  "
        indent = "" if row.number else "  "
        lines.append(head + indent + row.text)
        lines += (f"{' ' * len(head)}         | {text}" for text in row.stack)
    return lines
