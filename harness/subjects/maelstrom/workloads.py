"""Maelstrom's ten workloads: which of our types each one is, and which requests carry out an operation.

An operation is a conversation: a generator that yields each request, gets its reply, and returns the result.  An error
or a malformed reply is raised inside it.  `harness.plan.workloads.maelstrom` plans the operations and their values.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Generator, Mapping
from functools import partial
from typing import Any, NamedTuple, Protocol
from zlib import crc32

from checkers.transactions.models import DEFAULT
from checkers.values.log_entries import COMMIT, COMMITTED, POLL, READ, SEND
from harness.plan.campaign import Takes
from harness.plan.workloads.maelstrom import stand_in_for
from harness.plan.workloads.workload import Integer
from harness.subjects.maelstrom.messages import Body, as_text
from harness.subjects.maelstrom.replies import NO_SUCH_KEY, ErrorReply, MalformedReply

ENTRIES_MAX = 1_000_000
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


Conversation = Generator[Request, Body, Any]
Memory = dict[str, Any]
"""What one client keeps from one operation to the next."""
Action = Callable[[Operation, Memory], Conversation]


class MaelstromWorkload(NamedTuple):
    """`type` is the name of our workload.  Without "objects" in `takes`, a run has only one object."""

    type: str
    actions: Mapping[str, Action]
    takes: tuple[Takes, ...] = ("integers",)
    has_topology: bool = False
    has_final_reads: bool = False
    """Whether Maelstrom reads each node at the end.  It first leaves the nodes alone for a while."""
    rereads_s: int = 0
    """For how long Maelstrom repeats those reads while they lack a write."""


def stand_ins(name: str, consistency: str) -> dict[str, str]:
    """Return, for our type of Maelstrom's workload `name`, the workload that runs in its place.  Raises ValueError."""
    type = NAMES[name].type
    stand_in = stand_in_for(type, consistency or DEFAULT)
    return {type: stand_in} if stand_in else {}


def key_of(name: str) -> int:
    """Return the key of an object.  All nodes must agree on it, so it depends on the name alone.

    The objects that a plan has named get small keys: "register0" is 0, "register0-2" is 2, "register1" is 1000.
    """
    if planned := _PLANNED_NAME.fullmatch(name):
        return int(planned[1]) * KEYS_PER_WORKLOAD + int(planned[2] or 0)
    return KEYS_PER_WORKLOAD**2 + crc32(name.encode()) // 4


def _echo(op: Operation, _memory: Memory) -> Conversation:
    reply = yield Request("echo", {"echo": op.value}, {"echo": Any})
    return reply["echo"]


def _generate(_op: Operation, _memory: Memory) -> Conversation:
    reply = yield Request("generate", {}, {"id": Any})
    return reply["id"]


def _add_element(type: str, field: str, op: Operation, _memory: Memory) -> Conversation:
    yield Request(type, {field: op.value})


def _read_set(field: str, _op: Operation, _memory: Memory) -> Conversation:
    """Maelstrom accepts a read that has an element twice."""
    reply = yield Request("read", {}, {field: list[Integer | str] | None})
    return list(dict.fromkeys(reply[field] or ()))


def _add_delta(sign: int, op: Operation, _memory: Memory) -> Conversation:
    yield Request("add", {"delta": sign * op.value})


def _read_counter(_op: Operation, _memory: Memory) -> Conversation:
    reply = yield Request("read", {}, {"value": Integer})
    return reply["value"]


def _read_register(op: Operation, _memory: Memory) -> Conversation:
    try:
        reply = yield Request("read", {"key": key_of(op.object)}, {"value": Any})
    except ErrorReply as error:
        if error.code == NO_SUCH_KEY:
            return None
        raise
    return reply["value"]


def _write(op: Operation, _memory: Memory) -> Conversation:
    yield Request("write", {"key": key_of(op.object), "value": op.value})


def _cas(op: Operation, _memory: Memory) -> Conversation:
    old, new = op.value
    yield Request("cas", {"key": key_of(op.object), "from": old, "to": new})


def _transaction(read_shape: Any, op: Operation, _memory: Memory) -> Conversation:
    reply = yield Request("txn", {"txn": op.value}, {"txn": list[tuple[str, Any, Any]] | None})
    steps = reply["txn"] or []
    for function, key, value in steps:
        if function == "r" and not isinstance(value, read_shape):
            raise MalformedReply(f"txn_ok reads {as_text(value)} from key {as_text(key)}, and not a list or null")
    return steps


def _log_key(op: Operation) -> str:
    """Maelstrom's keys are numbers in strings, and programs rely on that to choose a key's owner."""
    return str(key_of(op.object))


def _send(op: Operation, _memory: Memory) -> Conversation:
    reply = yield Request("send", {"key": _log_key(op), "msg": op.value}, {"offset": Integer})
    return reply["offset"]


def _entries_from(key: str, offset: int) -> Conversation:
    shape = dict[str, list[tuple[Integer, Any]] | None] | None
    reply = yield Request("poll", {"offsets": {key: offset}}, {"msgs": shape})
    return (reply["msgs"] or {}).get(key) or []


def _poll(op: Operation, _memory: Memory) -> Conversation:
    return _entries_from(_log_key(op), op.value or 0)


def _read_log(op: Operation, memory: Memory) -> Conversation:
    """Poll until nothing more comes.

    A poll may return a single entry, so one pass over a long log can take longer than a client waits.  The client's
    next read therefore goes on where this one has got to, as a consumer does.
    """
    key = _log_key(op)
    entries = memory.setdefault(key, [])
    while len(entries) < ENTRIES_MAX:
        known = len(entries)
        cursor = entries[-1][0] + 1 if entries else 0
        page = yield from _entries_from(key, cursor)
        if len(entries) != known:  # an earlier read of the client is still under way, and was quicker
            continue
        if not page or page[-1][0] < cursor:  # the checker reports entries before the cursor
            return [*entries, *page]
        entries += page
    raise MalformedReply(f"poll_ok has returned more than {ENTRIES_MAX:,} entries of one log")


def _commit(op: Operation, _memory: Memory) -> Conversation:
    yield Request("commit_offsets", {"offsets": {_log_key(op): op.value}})


def _committed(op: Operation, _memory: Memory) -> Conversation:
    key = _log_key(op)
    reply = yield Request("list_committed_offsets", {"keys": [key]}, {"offsets": dict[str, Integer] | None})
    return (reply["offsets"] or {}).get(key)


_WITH_KEYS: tuple[Takes, ...] = ("objects", "integers")
_GROWING_COUNTER: dict[str, Action] = {"increment": partial(_add_delta, 1), "read": _read_counter}

NAMES: dict[str, MaelstromWorkload] = {
    "echo": MaelstromWorkload("echo", {"echo": _echo}, _WITH_KEYS),
    "unique-ids": MaelstromWorkload("unique-ids", {"generate": _generate}, _WITH_KEYS),
    "broadcast": MaelstromWorkload(
        "gset",
        {"add": partial(_add_element, "broadcast", "message"), "read": partial(_read_set, "messages")},
        has_topology=True,
        has_final_reads=True,
    ),
    "g-set": MaelstromWorkload(
        "gset",
        {"add": partial(_add_element, "add", "element"), "read": partial(_read_set, "value")},
        has_final_reads=True,
    ),
    "g-counter": MaelstromWorkload("gcounter", _GROWING_COUNTER, has_final_reads=True),
    "pn-counter": MaelstromWorkload(
        "pncounter", _GROWING_COUNTER | {"decrement": partial(_add_delta, -1)}, has_final_reads=True
    ),
    "lin-kv": MaelstromWorkload("register", {"read": _read_register, "write": _write, "cas": _cas}, _WITH_KEYS),
    "kafka": MaelstromWorkload(
        "log",
        {SEND: _send, POLL: _poll, READ: _read_log, COMMIT: _commit, COMMITTED: _committed},
        _WITH_KEYS,
        has_final_reads=True,
        rereads_s=10,
    ),
    "txn-list-append": MaelstromWorkload("list-append", {"txn": partial(_transaction, list | None)}),
    "txn-rw-register": MaelstromWorkload("rw-register", {"txn": partial(_transaction, object)}),
}
