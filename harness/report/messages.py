"""Chooses the few messages of a simulated run that its sequence diagram draws, and lists more in a table."""

from __future__ import annotations

import re
from collections.abc import Container, Iterable, Iterator, Sequence
from itertools import islice, zip_longest

from checkers.names import NO_NAMES, NodeNames
from harness.backends.simulator.messages import LIE, Message, Messages
from harness.report.html import Markup, table, tag
from harness.report.marks import Mark

DRAWN_MAX, PER_EVENT, LISTED_MAX = 12, 3, 300
LONG_ID = re.compile(r"\b([0-9a-f]{4})[0-9a-f]{8,}")
LOST = ("dropped", "target down")
WITHOUT_DATA = ("SYN", "SYN-ACK", "FIN", "window", "ACK")
"""The labels of TCP's own frames.  Those that arrive would crowd out the program's messages."""


def during(marks: Sequence[Mark], record: Messages) -> list[Message]:
    """The messages that were on their way from the first of `marks` until the last event on a node."""
    if not marks:
        return []
    begin, end = marks[0].t, max((mark.t for mark in marks if mark.node is not None), default=marks[-1].t)
    return [
        message for message in record.messages if (message.arrived or message.sent) >= begin and message.sent <= end
    ]


def chosen(marks: Sequence[Mark], messages: Sequence[Message], nodes: Container[int]) -> list[Message]:
    """At most DRAWN_MAX messages between `nodes`.  The events take turns, so that a late event gets its share."""
    between = [message for message in messages if message.source in nodes and message.target in nodes]
    if len(between) <= DRAWN_MAX:
        return between
    between = _telling(between) or between
    urgent_first = sorted(marks, key=lambda mark: mark.kind not in ("injected", "lie") and not mark.cited)
    turns = zip_longest(*(islice(_distinct(_around(mark, between)), PER_EVENT) for mark in urgent_first))
    return list(dict.fromkeys(message for turn in turns for message in turn if message is not None))[:DRAWN_MAX]


def with_answers(drawn: Sequence[Message], messages: Sequence[Message], services: Container[int]) -> list[Message]:
    """Add the answer to each request to a service, since it says whether the request took effect.

    A service answers at the moment when the request arrives.
    """
    served = {(request.target, request.source, request.arrived) for request in drawn if request.target in services}
    answers = [message for message in messages if (message.source, message.target, message.sent) in served]
    return list(dict.fromkeys([*drawn, *answers[:DRAWN_MAX]]))


def _telling(messages: Sequence[Message]) -> list[Message]:
    """The messages with data, and the connections that could not be opened."""
    return [
        message
        for message in messages
        if message.label not in WITHOUT_DATA or (message.label == "SYN" and message.fate in LOST)
    ]


def _around(mark: Mark, messages: Sequence[Message]) -> Iterable[Message]:
    """The messages that may explain an event, the most likely first."""
    if mark.kind == "injected":
        return (message for message in messages if message.fate != "delivered" and _end(message) >= mark.t)
    later = (message for message in messages if message.sent >= mark.t)
    if mark.kind == "lifted":
        return later
    if mark.kind == "lie":
        return (message for message in later if message.source == mark.node and message.label.startswith(LIE))
    sent_later = (message for message in later if message.source == mark.node)
    if mark.kind == "invoke":
        return _around_invocation(mark, sent_later)
    if mark.number:
        return _last_received(mark, messages)[:PER_EVENT]
    if mark.kind == "event":
        return sent_later
    if mark.kind == "arrival":
        return _last_received(mark, messages)[:1]
    return ()


def _around_invocation(mark: Mark, sent_later: Iterable[Message]) -> Iterable[Message]:
    """A read that succeeded causes no message after its answer.  A write may spread for long."""
    op = mark.op
    if op is None or op.writes or not op.ok:
        return sent_later
    if not mark.cited:
        return ()
    return (message for message in sent_later if message.sent < op.end_ns)


def _last_received(mark: Mark, messages: Sequence[Message]) -> list[Message]:
    received = (message for message in messages if message.target == mark.node and _end(message) <= mark.t)
    return sorted(received, key=_end, reverse=True)


def _end(message: Message) -> int:
    return message.sent if message.arrived is None else message.arrived


def _distinct(messages: Iterable[Message]) -> Iterator[Message]:
    """Leave out what a node sends again, or to several peers."""
    seen = set()
    for message in messages:
        if (key := (message.source, message.label, message.fate)) not in seen:
            seen.add(key)
            yield message


def message_marks(messages: Iterable[Message]) -> Iterator[Mark]:
    for message in messages:
        fate = () if message.fate == "delivered" else (message.fate,)
        yield Mark(message.sent, "send", (LONG_ID.sub(r"\1…", message.label), *fate), message.source, message=message)
        if message.arrived is not None:
            yield Mark(message.arrived, "receive", (), message.target, message=message)


def listing(messages: Sequence[Message], drawn: int, record: Messages, names: NodeNames = NO_NAMES) -> Iterator[Markup]:
    """Say how many of `messages` are drawn, and list them: of many, the first and the last ones."""
    full_at, services = record.full_at, record.services
    if not messages and full_at is None:
        return
    lost = sum(message.fate in LOST for message in messages)
    yield tag(
        "p",
        f"Messages in this time: {len(messages)} recorded, {lost} lost, {drawn} drawn.",
        f" The record was full at {full_at / 1e9:.3f} s." if full_at is not None else None,
        class_="soft",
    )
    title, half = "All these messages", LISTED_MAX // 2
    if len(messages) > LISTED_MAX:
        title, messages = "These messages, without TCP's own frames", _telling(messages) or messages
    if len(messages) > LISTED_MAX:
        title, messages = f"The first and the last {half} messages", [*messages[:half], *messages[-half:]]
    rows = [
        [
            " → ".join(services.get(end) or names.in_table(end) for end in (message.source, message.target)),
            message.label,
            message.fate,
            f"{message.sent / 1e9:.6f} s",
            f"{message.arrived / 1e9:.6f} s" if message.arrived is not None else "-",
            str(message.size),
        ]
        for message in messages
    ]
    if rows:
        heads = ["nodes", "message", "fate", "sent", "arrived", "bytes"]
        yield tag("details", tag("summary", title), table(heads, rows, numbers=3))
