"""How an operation becomes requests to a program.

An operation is a conversation: a generator that yields each request, gets its reply, and returns the result.  An error
or a malformed reply is raised inside it.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Generator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from random import Random
from typing import Any, NamedTuple, Protocol
from zlib import crc32

from harness.subjects.maelstrom.messages import Body

KEYS_PER_WORKLOAD = 1000
_PLANNED_NAME = re.compile(r"(?:register|log)(\d{1,3})(?:-(\d{1,3}))?")


class Operation(Protocol):
    """The fields of `harness.backends.backend.Op` that matter here."""

    @property
    def object(self) -> str: ...
    @property
    def action(self) -> str: ...
    @property
    def value(self) -> Any: ...
    @property
    def client(self) -> str: ...


class Request(NamedTuple):
    """`reply` has the type of each field of the reply."""

    type: str
    fields: Mapping[str, Any] = {}
    reply: Mapping[str, Any] = {}


@dataclass
class Memory:
    """What one client keeps from one operation to the next.  Only the clients of logs need it.

    `log_groups` is the plan's.  `random` draws the offsets of polls.  The next three fields have,
    by key, what the client has read, last asked for, and committed.
    """

    log_groups: Sequence[Sequence[str]] = ()
    random: Random = field(default_factory=partial(Random, 0))
    entries: dict[str, list[Any]] = field(default_factory=dict)
    cursors: dict[str, int] = field(default_factory=dict)
    commits: dict[str, int] = field(default_factory=dict)
    delivered: dict[str, list[int]] = field(default_factory=dict)
    """By key, the offsets that any poll has delivered, ascending."""


Conversation = Generator[Request, Body, Any]
Action = Callable[[Operation, Memory], Conversation]


def key_of(name: str) -> int:
    """Return the key of an object.  All nodes must agree on it, so it depends on the name alone.

    The objects that a plan has named get small keys: "register0" is 0, "register0-2" is 2, "register1" is 1000.
    """
    if planned := _PLANNED_NAME.fullmatch(name):
        return int(planned[1]) * KEYS_PER_WORKLOAD + int(planned[2] or 0)
    return KEYS_PER_WORKLOAD**2 + crc32(name.encode()) // 4
