"""Reads the sends and polls of a call.  The value of a `send`, `poll` or `txn` is a list of steps:

    [:send key value]   completes as   [:send key [offset value]]
    [:poll]             completes as   [:poll {key [[offset value] ...]}]

Keys become strings, as JSON makes strings of a poll's keys.  A call that failed or timed out may report some results.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from checkers.jepsen.attempts import Attempt
from checkers.jepsen.keys import is_pair
from checkers.linear.explain import show
from checkers.linear.model import Call
from checkers.places import named
from checkers.values.log_entries import POLL, SEND, page_of
from checkers.words import short

WITH_STEPS = (SEND, POLL, "txn")
OF_CONSUMERS = ("assign", "subscribe", "crash")
STEP_RULE = "a step is [:send key value] or [:poll]"

Message = tuple[str, Any]
"""A key and a value.  The values of a key are unique."""


class Send(NamedTuple):
    key: str
    value: Any
    offset: int | None


class Batch(NamedTuple):
    """The offsets and values that one poll has returned for one key.  There is at least one."""

    key: str
    entries: list[tuple[int, Any]]


@dataclass(eq=False, slots=True)
class Operation:
    """`polls` counts the steps that poll, and `has_results` tells whether the file has the result of each."""

    call: Attempt
    sends: list[Send] = field(default_factory=list)
    batches: list[Batch] = field(default_factory=list)
    polls: int = 0
    has_results: bool = True

    @property
    def timed_out(self) -> bool:
        return not self.call.ok and not self.call.failed

    def polled(self) -> list[Message]:
        return [(key, value) for key, entries in self.batches for _, value in entries]


def place(call: Call) -> str:
    return f"process {show(call.process)} ({named(call.line)})"


def has_steps(call: Call) -> bool:
    steps = call.value if isinstance(call.value, tuple) else ()
    return call.action == "txn" or any(isinstance(step, tuple) and step[:1] in ((SEND,), (POLL,)) for step in steps)


def operation_of(call: Attempt) -> Operation:
    """Raises ValueError for a call of a wrong form."""
    operation = Operation(call)
    if call.action not in WITH_STEPS:
        return operation
    asked = call.value
    answered = call.result if call.ok else call.reported
    if not call.ok and not _are_steps(answered, like=asked):  # it may be the text of an error
        answered = asked
    if not isinstance(asked, tuple) or not isinstance(answered, tuple) or len(asked) != len(answered):
        raise _wrong(call, f"a {call.action} and its completion have lists of the same steps")
    for step, answer in zip(asked, answered, strict=True):
        if not _is_step(step) or not _is_step(answer):
            raise _wrong(call, f"{STEP_RULE}, and not {show(answer if _is_step(step) else step)}")
        if step[0] != answer[0] or (step[0] == SEND and step[1] != answer[1]):
            raise _wrong(call, f"the step {show(answer)} does not complete {show(step)}")
        if step[0] == SEND:
            operation.sends.append(Send(str(step[1]), step[2], _offset(call, step[2], answer[2])))
            continue
        operation.polls += 1
        if len(answer) == 2 and answer[1] is not None:
            operation.batches += _batches(call, answer[1])
        else:
            operation.has_results = False
    return operation


def senders(operations: Sequence[Operation]) -> dict[Message, Operation]:
    """A value may be sent again only after its send has failed.  Raises ValueError."""
    found: dict[Message, Operation] = {}
    for operation in sorted(operations, key=lambda operation: not operation.call.failed):
        for key, value, _ in operation.sends:
            earlier = found.get((key, value))
            if earlier is not None and not earlier.call.failed:
                problem = f"{named(earlier.call.line)} has sent {show(value)} to key {show(key)} before"
                raise _wrong(operation.call, f"{problem}; the values of a key are unique")
            found[key, value] = operation
    return found


def _offset(call: Call, value: Any, answer: Any) -> int | None:
    if answer == value or not is_pair(answer) or answer[0] is None:
        return None
    offset = answer[0]
    if type(offset) is int and offset >= 0:
        return offset
    if not call.ok:  # a client may report -1 for an offset that it does not know
        return None
    raise _wrong(call, f"send returned {short(offset)}, but it must return the entry's offset, an integer from 0")


def _batches(call: Call, answer: Any) -> list[Batch]:
    if not isinstance(answer, dict):
        raise _wrong(call, f"a poll gives a map from keys to entries, and not {show(answer)}")
    batches = []
    for key, entries in answer.items():
        page = page_of(entries or ())
        if page is None:
            rule = "a poll gives [[offset value] ...] for each key, with integer offsets"
            raise _wrong(call, f"{rule}, and not {show(entries)}")
        if page.entries:
            batches.append(Batch(str(key), page.entries))
    return batches


def _is_step(step: Any) -> bool:
    return isinstance(step, tuple) and (step[:1], len(step)) in (((SEND,), 3), ((POLL,), 1), ((POLL,), 2))


def _are_steps(value: Any, *, like: Any) -> bool:
    return (
        isinstance(value, tuple) and isinstance(like, tuple) and len(value) == len(like) and all(map(_is_step, value))
    )


def _wrong(call: Call, problem: str) -> ValueError:
    return ValueError(f"{named(call.line)}: {problem}")
