"""Describes a type of object for the harness: which operations clients plan, and what a read returns.

Each module of this folder describes one type.  The registry in `__init__` has the name of each.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from random import Random
from typing import Annotated, Any

import msgspec
from msgspec import Meta

from checkers.checker import Checker
from checkers.functions import CheckFunction
from checkers.history import Element
from checkers.linear.model import Model
from harness.support.errors import BadInput

ELEMENT_BYTES_MAX = 1024
AMOUNT_MAX = 1 << 53
"""The node contract has these limits for elements and amounts."""
VALUES_APART = 10**9
"""A user's workload gets unique integers as values.  Those of two workloads are so far apart."""
NUMBERS_APART = 10**7
"""The numbers that `arrange` gets for two groups of clients are so far apart."""

Integer = Annotated[int, Meta(ge=-(1 << 63), le=(1 << 63) - 1)]
Draft = tuple[str, Any, float | None]
"""(action, value, seen): an operation that has no time and no node yet."""
NEW_NUMBER = ...
"""In a value of `covering_writes`, it stands for a number that no other write has."""
Share = Annotated[float, Meta(ge=0, le=1)]


class Shares(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The shares of reads and of removes in a client's operations.  All others are other writes, such as adds.

    For a counter, `removes` is the share of decrements, and for a flag that of disables.  `keys` is the number of keys
    in use at a time, for operations that name their own keys.
    """

    reads: Share = 0.2
    removes: Share = 0.0
    keys: Annotated[int, Meta(ge=1, le=1000)] | None = None


class Argument(msgspec.Struct, frozen=True):
    """The argument of a write.  `fits` checks a value, and `rule` says in words which values fit.

    With `from_read`, a plan may take the value from what the client has read (`seen`).
    """

    fits: Callable[[Any], bool]
    rule: str
    from_read: bool = False


class Read(msgspec.Struct, frozen=True):
    """The value that a read returns.

    `shape` is its type in JSON.  `rule` is what the node contract says about it.  `as_changes` is for lists of
    elements: the history then stores only the change since the last read.
    """

    shape: Any
    rule: str
    as_changes: bool = False


class Workload(msgspec.Struct, frozen=True, kw_only=True):
    """The operations on one type of object, and how they are judged.  docs/reference/extensions.md has each field."""

    type: str = ""
    operations: Callable[[Shares, Random, Iterator[Element]], Iterable[Draft | tuple[str, Any]]] = lambda *_: ()
    reads: Sequence[str] = ("read",)
    final_reads: Sequence[str | tuple[str, Any]] = ()
    converges: bool = True
    checker: CheckFunction | Checker | Model | str | None = None
    anomalies: Sequence[str] = ()
    removes: bool = False
    removes_offer: str = ""
    """What a subject must offer to get removes from a bundled campaign, if not every subject has them."""
    draws_keys: bool = False
    """Whether `operations` obeys `shares.keys`."""
    writes: Mapping[str, Argument] = {}
    """The argument of every action except "read".  The node contract has this for its types, the CRDT types."""
    read: Read = Read(Any, "a value is JSON")
    empty: Any = None
    example: tuple[list[tuple[str, Any]], Any] = ([], None)
    then: Callable[[Any], Mapping[str, Any]] | None = None
    only_reads: Callable[[str, Any], bool] | None = None
    knows: Callable[[Any, str, Any, Any], Any] | None = None
    """From (what a client knew of an object, action, value, result) to what it knows after this ok operation."""
    chooses: Callable[[Any, str, Any, float], tuple[str, Any] | None] | None = None
    """From (what the client knows, action, value, seen) to the (action, value) that it sends.  None sends nothing."""
    linearizable: bool = False
    """Whether a node needs a majority to serve.  It must then refuse at times, and cannot outlast lost disks."""
    sessions: bool = False
    """Whether the checker judges what each client sees over time.  Its clients stay on their nodes by default."""
    owned: bool = False
    grows: bool = False
    durable: bool = True
    refusable: Sequence[str] = ()
    void: Sequence[str] = ()
    spread: Sequence[str] = ()
    answered_percent: int = 5
    drains: bool = False
    """Whether a final action that changes the object is repeated until each node returns None.

    The load sends it only to every second object.  On the others, no time-out of that action can excuse a loss.
    """
    background: bool = False
    """Whether a write is only accepted, and a worker does it later.  Bundled campaigns then send fewer writes."""
    stays: bool = False
    """Whether each client must stay on its node, whatever the campaign says.  A client with a cursor must."""
    turn: tuple[str, str] | None = None
    """The actions that take an object and give it back.  From one to the other, a client keeps its node and object."""
    arrange: Callable[[Sequence[tuple[str, Any]], Iterator[int]], Iterable[Any]] | None = None
    """From (the clients' (action, value) on an object by planned time, unique numbers) to the values that they send.

    It is called for each group of clients: those of a workload, of a burst, of a lag.  Only `numbers` never repeats.
    """
    covering_reads: Callable[[Sequence[tuple[str, Any]]], Iterable[tuple[str, Any]]] | None = None
    """From the (action, value) that clients have sent to an object, to further final reads."""
    after_final_read: Callable[[Any], tuple[str, Any] | None] | None = None
    """From the result of a node's final read to a further read.  It is retried while it returns `empty`."""
    covering_writes: Callable[[Sequence[tuple[Any, bool]]], Iterable[Any]] | None = None
    """From (value, whether it succeeded) of each write to an object, to the values of new writes to the same keys."""
    numbered_write: Callable[[int], tuple[str, Any]] | None = None
    """From a unique number to a write that is possible at any time, if the number cannot be the whole value."""
    nameless: bool = False
    """Whether an adapter's methods get no object's name."""
    claim: str = ""
    """What the checker demands, as a clause."""
    idempotent: bool = False
    """Whether a request that is carried out twice has the effect of one.  If not, its guarantee needs a reset."""

    def __post_init__(self) -> None:
        for name in ("reads", "final_reads", "refusable", "void", "spread"):
            if isinstance(getattr(self, name), str):
                raise TypeError(f'{name} is a list of actions, such as ["read"]')

    def is_read(self, action: str, value: Any) -> bool:
        return action in self.reads or (self.only_reads is not None and self.only_reads(action, value))

    def removes_with(self, offers: Sequence[str]) -> bool:
        return self.removes and self.removes_offer in ("", *offers)

    def continues_turn(self, action: str) -> bool:
        return self.turn is not None and action != self.turn[0]

    def names(self, first: str, count: int, owners: Iterable[int]) -> list[str]:
        """Return the names of `count` objects.  With `owned`, each owner has so many, as in "n2.k0"."""
        names = [first, *(f"{first}-{number}" for number in range(2, count + 1))]
        return [f"n{owner}.{name}" for name in names for owner in owners] if self.owned else names

    def sample(self, owner: int = 0) -> str:
        """Return the name of an object for probes."""
        return self.names("k0" if self.owned else self.type, 1, [owner])[0]

    def may_write(self, node: int, name: str) -> bool:
        return not self.owned or name.startswith(f"n{node}.")

    @property
    def a_read(self) -> str:
        """The action that shows an object and changes nothing; "" if there is none."""
        return next((action for action in self.reads if action in self.final_reads), "")

    @property
    def a_write(self) -> tuple[str, Any]:
        """The (action, value) of a write that is possible at any time."""
        return self.example[0][0]

    def after(self, written: Any) -> Mapping[str, Any]:
        """Return a value for each other kind of write, with which it must succeed after `a_write` of `written`."""
        others = {action: value for action, value in reversed(self.example[0]) if action != self.a_write[0]}
        elements = {action: written for action in others if self.writes.get(action) in (ELEMENT, ELEMENT_READ)}
        return self.then(written) if self.then else others | elements

    def new_write(self, number: int) -> tuple[str, Any]:
        """Return `a_write` with `number` as its value, if it takes any element."""
        if self.numbered_write:
            return self.numbered_write(number)
        action, value = self.a_write
        if action in self.writes and self.writes[action] is not ELEMENT:
            return action, value
        return action, str(number) if isinstance(value, str) else number


def mixed(
    write: str, remove: str = "", drawn: Callable[[Random], Any] | None = None
) -> Callable[[Shares, Random, Iterator[Element]], Iterator[Draft]]:
    """Return `operations` that read, remove and write by the shares.  Values are `drawn`, or else new elements."""

    def operations(shares: Shares, random: Random, elements: Iterator[Element]) -> Iterator[Draft]:
        while True:
            draw, value = random.random(), drawn and drawn(random)
            action = "read" if draw < shares.reads else remove if draw < shares.reads + shares.removes else write
            yield action, None if action == "read" else value if drawn else next(elements), None

    return operations


def as_json(value: Any, source: str) -> Any:
    """Return a copy of `value` as a stored plan gives it back: a tuple is then a list.  Raises BadInput."""
    if value is None or (type(value) is int and _is_element(value)):  # most values, and JSON keeps them as they are
        return value
    try:
        return msgspec.json.decode(_ENCODER.encode(value))
    except (TypeError, ValueError, RecursionError, msgspec.DecodeError) as error:
        raise BadInput(source, "", f"a value is not JSON: {error}") from None


def _listed(value: Any) -> list[Any]:
    if not isinstance(value, range | set | frozenset):
        raise TypeError(f"{value!r:.60}")
    return list(value) if isinstance(value, range) else sorted(value, key=repr)


_ENCODER = json.JSONEncoder(allow_nan=False, default=_listed)


def _is_element(value: Any) -> bool:
    if isinstance(value, str):
        return len(value.encode()) <= ELEMENT_BYTES_MAX
    return type(value) is int and -(1 << 63) <= value < 1 << 63  # True is no element


_ELEMENT_RULE = f"an element is an integer of 64 bits, or a text of at most {ELEMENT_BYTES_MAX} bytes"
ELEMENT = Argument(_is_element, _ELEMENT_RULE)
ELEMENT_READ = Argument(_is_element, _ELEMENT_RULE, from_read=True)
AMOUNT = Argument(
    lambda value: type(value) is int and 0 < value <= AMOUNT_MAX, f"an amount is an integer of 1 to {AMOUNT_MAX}"
)
ELEMENTS = Read(list[Integer | str], "a set is a list of integers of 64 bits and strings", as_changes=True)
