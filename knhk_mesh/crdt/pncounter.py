"""PNCounter: a counter with increments and decrements.

The state has one signed amount for the dot of each operation.  The join is the union, and the value is the sum.

The textbook counter (Shapiro et al., INRIA RR-7506, 2011, specification 7) has one total for each actor, and joins by
the maximum.  That requires that an actor's totals form one chain.  A Byzantine author can sign two branches with the
same sequence numbers.  Nodes that accepted the same commits in another order would then have different totals, and the
maximum would lose one branch.  With one entry for each operation, both branches count, and a duplicate counts once.
Compaction keeps only the sum and the number of the entries.  The delta of an operation is its entry (Almeida, Shoker
and Baquero, "Delta state replicated data types", J.  Parallel Distrib.  Comput. 111, 2018).

A dot has only one amount, because a commit's id is a hash of its operations.  A forged state can have another amount.
Then the greater amount wins, so that the join remains a least upper bound.

Encoding: msgpack `[[commit id, index, amount], ...]`, ascending by dot.
"""

from __future__ import annotations

from typing import ClassVar, Self

import msgspec

from knhk_mesh.crdt.crdt_type import CrdtType, Past
from knhk_mesh.crdt.dot import Dot, InvalidOperation, Stamp, unknown_action

AMOUNT_MAX = 2**53
"""The largest amount of one operation.  Every JSON reader can represent integers up to this one exactly."""

_ENCODER = msgspec.msgpack.Encoder()
_DECODER = msgspec.msgpack.Decoder(tuple[str, int, dict[Dot, int]])


class PNCounter(CrdtType):
    """A counter.  Its actions are `increment` and `decrement`, with an amount from 1 to 2**53 as value."""

    __slots__ = ("_amounts", "_compacted", "_sum")

    ACTIONS: ClassVar[tuple[str, ...]] = ("increment", "decrement")

    def __init__(self) -> None:
        self._amounts: dict[Dot, int] = {}
        self._compacted = 0  # the number of entries that are only in the sum
        # Stored, because a counter is read often and the sum takes long.
        self._sum = 0

    @classmethod
    def check(cls, action: str, value: object) -> None:
        cls._signed(action, value)

    def apply(self, action: str, value: object, stamp: Stamp) -> None:
        self._count(stamp.dot, self._signed(action, value))

    def absorb(self, delta: Self) -> None:
        # A state may absorb itself: that adds no key, so the iteration is safe.
        for dot, amount in delta._amounts.items():
            self._count(dot, amount)

    def value(self) -> int:
        """All increments minus all decrements.  Takes constant time."""
        return self._sum

    def encode(self) -> bytes:
        return _ENCODER.encode([(*dot, amount) for dot, amount in sorted(self._amounts.items())])

    def compact(self, past: Past) -> None:
        self._compacted += len(self._amounts)
        self._amounts = {}

    def summary(self) -> bytes:
        return b"%d in %d" % (self._sum, self._compacted + len(self._amounts))

    def snapshot(self) -> bytes:
        return _ENCODER.encode((str(self._sum), self._compacted, self._amounts))  # the sum may exceed 64 bits

    @classmethod
    def restore(cls, snapshot: bytes, past: Past) -> Self:
        new = cls()
        total, new._compacted, new._amounts = _DECODER.decode(snapshot)
        new._sum = int(total)
        return new

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.summary().decode()} operations)"

    def _count(self, dot: Dot, amount: int) -> None:
        known = self._amounts.get(dot)
        if known is None:
            self._amounts[dot] = amount
            self._sum += amount
        elif known < amount:
            self._amounts[dot] = amount
            self._sum += amount - known

    @classmethod
    def _signed(cls, action: str, value: object) -> int:
        if action not in cls.ACTIONS:
            raise unknown_action(cls.__name__, action, cls.ACTIONS)
        # `type() is` instead of isinstance, because isinstance accepts True as 1.
        if type(value) is not int:
            raise InvalidOperation(f"{cls.__name__}: expected an integer amount, got {type(value).__name__}")
        if not 1 <= value <= AMOUNT_MAX:
            raise InvalidOperation(f"{cls.__name__}: an amount is from 1 to {AMOUNT_MAX}")
        return value if action == "increment" else -value
