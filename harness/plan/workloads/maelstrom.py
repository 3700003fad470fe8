"""The workloads that stand in for ours if the subject is a Maelstrom program.  They have the same types and checkers.

Such a program was written for what Maelstrom sends, and may parse it into an unsigned or a 32-bit integer.  So each
value is an integer from 0 to 2^31 - 1, also in the writes after the heal, and a counter changes by -5 to 4.
These values are planned, and not translated on their way to the program, so the history has what the program got.

Unique values tell a checker the most, but they hide bugs that Maelstrom shows: a program may take 0 for "nothing", or
a repeated value for a repeated request.  So most values are unique, and the others are as in Maelstrom:

    sets           the elements are 0, 1, 2 and so on
    counters       a delta may be 0
    registers      each gets the value 0.  Half of those with few operations get only 0 to 4, again and again
    logs           every second message of a log occurs in the other logs, too
    transactions   the first key is 0.  The values of each even key are 1, 2, 3 and so on

Transactions under a model that is neither strict nor weak get no final reads of their keys, and the nodes need not
become equal.  Such a model allows a stale read for ever, and with `read-committed` each node may commit alone.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from random import Random
from typing import Any
from zlib import crc32

from msgspec.structs import replace

from checkers.history import Element
from checkers.transactions.models import DEFAULT, MODELS, models_named
from checkers.transactions.runs import claims_only_weak
from checkers.values.log import WITH_COMMITS
from checkers.values.log_entries import COMMIT, COMMITTED, POLL, READ, SEND
from harness.plan.workloads import BUNDLED, log
from harness.plan.workloads.transactions import TXN, with_keys
from harness.plan.workloads.weak import STAND_INS, WEAK
from harness.plan.workloads.workload import (
    AMOUNT_MAX,
    NUMBERS_APART,
    VALUES_APART,
    Argument,
    Draft,
    Shares,
    Workload,
    mixed,
)

SMALL_VALUES_APART = 10**7
INCREMENT_MAX, DECREMENT_MAX = 4, 5
DELTA = Argument(lambda value: type(value) is int and 0 <= value <= AMOUNT_MAX, "a delta is an integer from 0")
FEW_VALUES, FEW_OPERATIONS = 5, 32
"""Repeated values need a search for an order, which is sure to end only for a short history."""
COMMITS, LISTINGS = 0.5, 0.1
"""The shares of the polls that a commit follows, and a listing of the committed offset."""
POLLS_BACK = 0.5
"""The share of the polls that go back in their log.  `harness.subjects.maelstrom.logs` says why."""


def stand_in_for(type: str, consistency: str) -> str:
    """Return the name of the workload that runs for `type`, or "" if ours does.  Raises ValueError."""
    is_strict = any(MODELS[model] == MODELS[DEFAULT] for model in models_named(consistency))
    names = [f"maelstrom-{type}"]
    if claims_only_weak(consistency):
        names.insert(0, f"maelstrom-weak-{type}")
    elif not is_strict:
        names.insert(0, f"maelstrom-stale-{type}")
    return next((name for name in names if name in MAELSTROM), "")


def _small(value: Element) -> Element:
    if isinstance(value, str):
        return value
    workload, number = divmod(value, VALUES_APART)
    return workload * SMALL_VALUES_APART + number


def _with_small_values(workload: Workload) -> Workload:
    def operations(shares: Shares, random: Random, values: Iterator[Element]) -> Iterable[Draft | tuple[str, Any]]:
        return workload.operations(shares, random, map(_small, values))

    return replace(workload, operations=operations)


def _counter_operations(shares: Shares, random: Random, values: Iterator[Element]) -> Iterator[Draft]:
    for action, _, _ in mixed("increment", "decrement")(shares, random, values):
        if action == "read":
            yield action, None, None
        elif action == "increment":
            yield action, random.randint(0, INCREMENT_MAX), None
        else:
            yield action, random.randint(1, DECREMENT_MAX), None


def _counter(type: str, example: tuple[list[tuple[str, Any]], int]) -> Workload:
    writes = {**BUNDLED[type].writes, "increment": DELTA}
    return replace(BUNDLED[type], operations=_counter_operations, writes=writes, example=example)


def _elements_from_zero(operations: Sequence[tuple[str, Any]], numbers: Iterator[int]) -> Iterator[Any]:
    for action, value in operations:
        yield next(numbers) - 1 if action == "add" and isinstance(value, int) else value


def _register_values(operations: Sequence[tuple[str, Any]], numbers: Iterator[int]) -> list[Any]:
    """The 0 goes to a write that a read follows, if there is one.  Another write would replace it unseen."""
    values = [value for _, value in operations]
    writes = [place for place, value in enumerate(values) if isinstance(value, int)]
    if len(operations) <= FEW_OPERATIONS and next(numbers) % 2:
        for place in writes:
            values[place] = crc32(b"%d" % values[place]) % FEW_VALUES
    actions = [action for action, _ in operations]
    before_a_read = [place for place in writes if actions[place : place + 2] == ["write", "read"]]
    for place in (before_a_read or writes)[:1]:
        values[place] = 0
    return values


def _messages(operations: Sequence[tuple[str, Any]], numbers: Iterator[int]) -> Iterator[Any]:
    """Each log has the even messages 2, 4, 6 and so on.  The odd ones are unique, and show entries in a wrong log.

    Other clients may write to the same log, such as those of a burst.  Their even messages start at their own numbers.
    """
    sends = first_number = 0
    for action, value in operations:
        if action != SEND or not isinstance(value, int):
            yield value
            continue
        sends += 1
        if sends % 2:
            number = next(numbers)
            first_number = number - number % NUMBERS_APART
            yield 2 * number - 1
        else:
            yield 2 * first_number + sends


def _steps(operations: Sequence[tuple[str, Any]], numbers: Iterator[int]) -> Iterator[Any]:
    writes: Counter[int] = Counter()
    for steps in with_keys(operations, (number - 1 for number in numbers)):
        for step in steps:
            _, key, value = step
            if isinstance(value, int) and key % 2 == 0:
                writes[key] += 1
                step[2] = writes[key]
        yield steps


def _cas(known: Any, action: str, value: Any, _seen: float) -> tuple[str, Any]:
    """Maelstrom never compares with null.  A client that has seen no value compares with 0."""
    return action, [0 if known is None else known, value]


def _log_operations(shares: Shares, random: Random, values: Iterator[Element]) -> Iterator[Draft | tuple[str, Any]]:
    for draft in log.WORKLOAD.operations(shares, random, values):
        is_from_cursor = draft[0] == POLL and draft[1] is None
        yield (POLL, None, random.random()) if is_from_cursor else draft
        if draft[0] == POLL and random.random() < COMMITS:
            yield COMMIT, None, 0.0
        if draft[0] == POLL and random.random() < LISTINGS:
            yield COMMITTED, None, None


def _poll_or_commit(known: log.Position | None, action: str, _value: Any, seen: float) -> tuple[str, Any] | None:
    if action == POLL:
        return action, _offset_of_poll(known, seen) if known else 0
    return (action, known.offsets[-1]) if known and known.offsets else None


def _offset_of_poll(known: log.Position, seen: float) -> int:
    """A poll goes back to an offset that the client has got, or goes on after the highest one."""
    if not seen or not known.offsets:
        return known.cursor
    if seen >= POLLS_BACK:
        return known.offsets[-1] + 1
    place = (seen / POLLS_BACK) ** 2  # early offsets are likelier, because the shorter logs have them too
    return known.offsets[int(place * len(known.offsets))]


def _write_of_new_key(write: str, number: int) -> tuple[str, Any]:
    return TXN, [[write, number, number]]


def _transactions(type: str, write: str) -> dict[str, Workload]:
    numbered_write = partial(_write_of_new_key, write)
    strict = replace(BUNDLED[type], arrange=_steps, numbered_write=numbered_write)
    return {
        f"maelstrom-{type}": strict,
        f"maelstrom-weak-{type}": replace(WEAK[STAND_INS[type]], arrange=_steps, numbered_write=numbered_write),
        f"maelstrom-stale-{type}": replace(
            strict, linearizable=False, converges=False, final_reads=(), covering_reads=None
        ),
    }


_STAND_INS = {
    "maelstrom-gset": replace(BUNDLED["gset"], arrange=_elements_from_zero, example=([("add", 7), ("add", 8)], [7, 8])),
    "maelstrom-gcounter": _counter("gcounter", ([("increment", 3), ("increment", 4)], 7)),
    "maelstrom-pncounter": _counter("pncounter", ([("increment", 3), ("decrement", 5)], -2)),
    "maelstrom-register": replace(
        BUNDLED["register"],
        arrange=_register_values,
        chooses=_cas,
        then=lambda written: {"cas": [written, written + SMALL_VALUES_APART]},
    ),
    "maelstrom-weak-register": WEAK[STAND_INS["register"]],
    WITH_COMMITS: replace(
        BUNDLED["log"],
        operations=_log_operations,
        arrange=_messages,
        chooses=_poll_or_commit,
        after_final_read=None,  # the final read is itself made of polls
        reads=(POLL, READ, COMMITTED),
        removes=False,
        removes_offer="",
        refusable=(),
        void=(COMMIT,),
        linearizable=False,  # a node may show an entry late, so equal reads must not end the wait for it
        stays=True,
    ),
    **_transactions("list-append", "append"),
    **_transactions("rw-register", "w"),
}
MAELSTROM: dict[str, Workload] = {name: _with_small_values(workload) for name, workload in _STAND_INS.items()}
"""The stand-ins by their names, which plans store."""
