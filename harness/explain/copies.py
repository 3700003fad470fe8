"""Finds the messages that may have made the copies of a repeated element, such as a request and its retry.

A record has only the beginning of each message as a label.  So these are the messages whose label names the element.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from checkers.history import Element
from checkers.verdict import Anomaly
from harness.backends.simulator.messages import Message

CARRIERS_MAX = 4


def repeated_element(anomaly: Anomaly | None) -> Element | None:
    return anomaly.data.get("element") if anomaly is not None and "copies" in anomaly.data else None


def carriers(messages: Iterable[Message], element: Element | None, *, begin: int, end: int) -> list[Message]:
    """Return the first messages that name `element`, of those that were sent from `begin` to `end`."""
    if element is None:
        return []
    mention = re.compile(rf"(?<![\w.-]){re.escape(str(element))}(?![\w:]|\.\d)")
    found = [message for message in messages if begin <= message.sent <= end and mention.search(message.label)]
    return found[:CARRIERS_MAX]
