"""The requests of the workload `kafka`.

Our operations are about one log each, but Maelstrom polls, commits and lists several keys in one request.  So a request
also names the other logs of its group, with the offsets that the client last used for them.  The operation's result is
the part of the reply for its own log.  A program that mixes up the keys, or answers only one, shows it there.

A program that uses one offset for all keys may still pass such polls.  An offset beyond a log's end gives no entries,
and a poll may be stale.  So half of the polls go back in their own log.  A poll that is known to have entries ahead
asks for the other logs at other offsets within its own log.  A wrong offset then repeats an entry, or skips one.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from random import Random
from typing import Any

from harness.plan.workloads.workload import Integer
from harness.subjects.maelstrom.conversations import Conversation, Memory, Operation, Request, key_of
from harness.subjects.maelstrom.replies import MalformedReply

ENTRIES_MAX = 1_000_000
GROUP_MAX = 4
"""Maelstrom's clients follow up to so many keys."""


def groups_of(logs: Sequence[str]) -> tuple[tuple[str, ...], ...]:
    return tuple(tuple(logs[first : first + GROUP_MAX]) for first in range(0, len(logs), GROUP_MAX))


def _key(name: str) -> str:
    """Maelstrom's keys are numbers in strings, and programs rely on that to choose a key's owner."""
    return str(key_of(name))


def _keys_of_group(op: Operation, memory: Memory) -> list[str]:
    group = next((group for group in memory.log_groups if op.object in group), [op.object])
    return [_key(name) for name in group]


def _pages_from(offsets: dict[str, int]) -> Conversation:
    """Return the entries for each key of `offsets`."""
    shape = dict[str, list[tuple[Integer, Any]] | None] | None
    reply = yield Request("poll", {"offsets": offsets}, {"msgs": shape})
    return {key: (reply["msgs"] or {}).get(key) or [] for key in offsets}


def send(op: Operation, _memory: Memory) -> Conversation:
    reply = yield Request("send", {"key": _key(op.object), "msg": op.value}, {"offset": Integer})
    return reply["offset"]


def poll(op: Operation, memory: Memory) -> Conversation:
    """A new client of Maelstrom follows no key yet.  So a client first sends a poll without keys."""
    own, is_first = _key(op.object), not memory.cursors
    memory.cursors[own] = op.value or 0
    if is_first and memory.log_groups:
        yield from _pages_from({})
    offsets = {key: memory.cursors.get(key, 0) for key in _keys_of_group(op, memory)}
    has_entries_ahead = own in memory.delivered and offsets[own] <= memory.delivered[own][-1]
    if has_entries_ahead:
        offsets |= _other_offsets(offsets, own, memory.delivered, memory.random)
    pages = yield from _pages_from(offsets)
    _note_offsets(pages, memory.delivered)
    return pages[own]


def _other_offsets(
    offsets: dict[str, int], own: str, delivered: dict[str, list[int]], random: Random
) -> dict[str, int]:
    """Draw for each other log an offset that it has delivered, or 0.  Maelstrom never asks beyond a log's end."""
    last_of_own_log = delivered[own][-1]
    drawn: dict[str, int] = {}
    for key in offsets:
        if key == own:
            continue
        known = delivered.get(key, [])
        within_own_log = known[: bisect_right(known, last_of_own_log)]
        taken = {offsets[own], *drawn.values()}
        candidates = random.sample(within_own_log, min(GROUP_MAX, len(within_own_log)))
        drawn[key] = next((offset for offset in candidates if offset not in taken), 0)
    return drawn


def _note_offsets(pages: dict[str, list[Any]], delivered: dict[str, list[int]]) -> None:
    for key, page in pages.items():
        for offset, _ in page:
            if key not in delivered or offset > delivered[key][-1]:
                delivered.setdefault(key, []).append(offset)


def read(op: Operation, memory: Memory) -> Conversation:
    """Poll until nothing more comes for any log of the group, because a program may limit the entries of a whole reply.

    A poll may return a single entry, so one pass over a long log can take longer than a client waits.  The client's
    next read therefore goes on where this one has got to, as a consumer does.
    """
    own = _key(op.object)
    logs = {key: memory.entries.setdefault(key, []) for key in _keys_of_group(op, memory)}
    while all(len(entries) < ENTRIES_MAX for entries in logs.values()):
        cursors = _ends(logs)
        pages = yield from _pages_from(cursors)
        if _ends(logs) != cursors:  # an earlier read of the client is still under way, and was quicker
            continue
        advanced = [key for key, page in pages.items() if page and page[-1][0] >= cursors[key]]
        if not advanced:  # the checker reports entries before the cursor
            return [*logs[own], *pages[own]]
        for key in advanced:
            logs[key] += pages[key]
    raise MalformedReply(f"poll_ok has returned more than {ENTRIES_MAX:,} entries of one log")


def _ends(logs: dict[str, list[Any]]) -> dict[str, int]:
    return {key: entries[-1][0] + 1 if entries else 0 for key, entries in logs.items()}


def commit(op: Operation, memory: Memory) -> Conversation:
    """The other logs get only offsets that the client has committed before, so the history explains each offset."""
    own = _key(op.object)
    offsets = memory.commits | {own: op.value}
    keys = [key for key in _keys_of_group(op, memory) if key in offsets]
    yield Request("commit_offsets", {"offsets": {key: offsets[key] for key in keys}})
    memory.commits[own] = op.value


def committed(op: Operation, memory: Memory) -> Conversation:
    keys = _keys_of_group(op, memory)
    reply = yield Request("list_committed_offsets", {"keys": keys}, {"offsets": dict[str, Integer] | None})
    return (reply["offsets"] or {}).get(_key(op.object))
