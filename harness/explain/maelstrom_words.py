"""Tells a Maelstrom program's run as its author knows it: "broadcast 3", "read key 2", and the messages between nodes.

Plans, histories and verdicts keep our names, such as "add" and "register0-2", because the checkers read them.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable
from typing import Any

from checkers.history import Header
from checkers.words import counted, short
from harness.backends.simulator.messages import Message, Messages
from harness.explain.steps import Step
from harness.subjects.maelstrom.conversations import key_of
from harness.subjects.maelstrom.workloads import NAMES, MaelstromWorkload

LOST_SHOWN = 3
MESSAGES_SHOWN = 12
LOST = ("dropped", "target down")
_NAME = re.compile(r'key "(?P<quoted>[\w-]+)"|[\w-]+')


class MaelstromWords:
    """The words of one workload.  `objects` has our names for the objects of the run."""

    def __init__(self, workload: MaelstromWorkload, objects: Iterable[str] = ()) -> None:
        self._workload = workload
        self._objects = set(objects)

    def kind(self, action: str) -> str:
        """Return the type of the request that carries out `action`, such as "broadcast" for "add"."""
        if action not in self._workload.words:
            return action
        return self._workload.words[action].partition(" ")[0]

    def request(self, action: str, object: str, value: Any, value_text: str) -> str:
        """`value_text` stands for the `value`, which a client may choose only during the run."""
        template = self._workload.words.get(action)
        if template is None:  # a script may send any action
            return action
        if isinstance(value, list | tuple) and len(value) == 2:
            change = f"from {short(value[0])} to {short(value[1])}"
        else:
            change = value_text
        return template.format(key=key_of(object), value=value_text, change=change)

    def in_text(self, text: str) -> str:
        """Return a checker's sentence with a key in place of each object's name.  The only object needs no name."""
        if self._workload.has_keys:
            return _NAME.sub(self._as_key, text)
        for name in self._objects:
            text = text.removeprefix(f"{name}: ")
        return text

    def _as_key(self, mention: re.Match[str]) -> str:
        name = mention["quoted"] or mention[0]
        return f"key {key_of(name)}" if name in self._objects else mention[0]


def words_of_workload(name: str, objects: Iterable[str] = ()) -> MaelstromWords | None:
    """Return None unless `name` is a workload of Maelstrom."""
    return MaelstromWords(NAMES[name], objects) if name in NAMES else None


def words_of_run(header: Header) -> MaelstromWords | None:
    """Return None unless the header names a workload of Maelstrom."""
    if header.subject is None or not header.subject.maelstrom:
        return None
    return words_of_workload(header.subject.maelstrom, (entry.name for entry in header.objects))


def anomaly_text(header: Header, message: str) -> str:
    """Return the message of an anomaly, in Maelstrom's words if the run is of such a program."""
    words = words_of_run(header)
    return words.in_text(message) if words else message


def has_losses(record: Messages) -> bool:
    return any(message.fate in LOST for message in record.messages)


def are_all_shown(record: Messages) -> bool:
    """Whether a schedule has each message: they are few, and no loss explains the failure better."""
    return len(record.messages) <= MESSAGES_SHOWN and not has_losses(record)


def message_steps(record: Messages, *, begin_ns: int) -> list[Step]:
    """Return a step for each message.  It has the time of the arrival, because the receiver acts then."""
    steps = []
    for message in record.messages:
        source, target = _ends(record, message)
        sent_ns = max(0, message.sent - begin_ns)
        if message.arrived is None:
            at_ns, text = sent_ns, f"{source} sends to {target}: {message.label} (still on its way at the end)"
        else:
            at_ns = max(0, message.arrived - begin_ns)
            text = f"{target} gets from {source}: {message.label} (sent at {sent_ns / 1e9:.3f} s)"
        steps.append(Step(at_ns, text, "message", stands_alone=True))
    return steps


def lost_steps(record: Messages, *, begin_ns: int, since_ns: int) -> list[Step]:
    """Return a step for each of a few lost messages.  A message that was lost again and again has one step.

    `since_ns` is when the first operation of the anomaly began.  The messages right after it most likely carried its
    value.  If none was lost from then on, the last ones before it are shown.
    """
    lost = [message for message in record.messages if message.fate in LOST]
    candidates = [message for message in lost if message.sent >= since_ns] or lost[::-1]
    nearest: dict[tuple[int, int, str], Message] = {}
    for message in candidates:
        nearest.setdefault(_identity(message), message)
    shown = sorted(list(nearest.values())[:LOST_SHOWN], key=lambda message: message.sent)
    losses = Counter(map(_identity, lost))
    others = len(lost) - sum(losses[_identity(message)] for message in shown)
    steps = []
    for message in shown:
        source, target = _ends(record, message)
        text = f"lost message from {source} to {target}: {message.label}"
        if (times := losses[_identity(message)]) > 1:
            text += f" (lost {times} times)"
        if others and message is shown[-1]:
            text += f"; {counted(others, 'other message')} lost"
        steps.append(Step(max(0, message.sent - begin_ns), text, "lost message", stands_alone=True))
    return steps


def _ends(record: Messages, message: Message) -> list[str]:
    return [record.services.get(end, f"node {end}") for end in (message.source, message.target)]


def _identity(message: Message) -> tuple[int, int, str]:
    return message.source, message.target, message.label
