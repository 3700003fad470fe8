"""LWWRegister: a register with one value.  The last write wins.

The state is the greatest write, and the join keeps the greater one.  Writes are ordered by their time
(`write_time.py`), then by the commit's clock, author, id and index.  So no two writes are equal, and a write replaces
every value that its author had seen, whatever the wall clocks say.  A forged state can have two values for one stamp.
Then the greater value wins, so that the join remains a least upper bound.

Definition: Shapiro, Preguica, Baquero and Zawirski, "A comprehensive study of convergent and commutative replicated
data types" (INRIA RR-7506, 2011), specification 8; Kulkarni et al., "Logical physical clocks" (OPODIS 2014).

Encoding: msgpack `[clock, author, [commit id, index], value, time]`, or nil.  An empty time is left out.
"""

from __future__ import annotations

from typing import Any, ClassVar, Self

import msgspec

from knhk_mesh.crdt.crdt_type import CrdtType, Past
from knhk_mesh.crdt.dot import Stamp, unknown_action
from knhk_mesh.crdt.element import Element, check_element
from knhk_mesh.crdt.write_time import WriteTime, time_of_clock

_Write = tuple[WriteTime, Stamp, bool, Element]
"""The time, the stamp, whether the value is a string, and the value.  Python can compare writes in this form."""

_ENCODER = msgspec.msgpack.Encoder()
_DECODER: msgspec.msgpack.Decoder[_Write | None] = msgspec.msgpack.Decoder(_Write | None)


class LWWRegister(CrdtType):
    """A register.  The last write wins.  Its action is `write`, with an integer or a string as value (`element.py`)."""

    __slots__ = ("_last",)

    ACTIONS: ClassVar[tuple[str, ...]] = ("write",)

    def __init__(self) -> None:
        self._last: _Write | None = None

    @classmethod
    def check(cls, action: str, value: object) -> None:
        _written(action, value)

    def time_to_exceed(self, action: str, value: Any) -> WriteTime:
        return () if self._last is None else self._last[0]

    def apply(self, action: str, value: object, stamp: Stamp) -> None:
        written = _written(action, value)
        time = stamp.time or time_of_clock(stamp.clock)
        self._take((time, stamp, type(written) is str, written))

    def absorb(self, delta: Self) -> None:
        if delta._last is not None:
            self._take(delta._last)

    def value(self) -> Element | None:
        """The last written value, or None before the first write."""
        return None if self._last is None else self._last[3]

    def encode(self) -> bytes:
        if self._last is None:
            return _ENCODER.encode(None)
        _, stamp, _, value = self._last
        fields = [stamp.clock, stamp.author, stamp.dot, value]
        return _ENCODER.encode([*fields, stamp.time] if stamp.time else fields)

    def snapshot(self) -> bytes:
        return _ENCODER.encode(self._last)

    @classmethod
    def restore(cls, snapshot: bytes, past: Past) -> Self:
        new = cls()
        new._last = _DECODER.decode(snapshot)
        return new

    def _take(self, write: _Write) -> None:
        if self._last is None or write > self._last:
            self._last = write


def _written(action: str, value: object) -> Element:
    if action != "write":
        raise unknown_action("LWWRegister", action, LWWRegister.ACTIONS)
    return check_element(value)
