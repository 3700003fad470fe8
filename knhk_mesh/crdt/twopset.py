"""TwoPSet: a set in which each element can be added and removed once.  What was removed never comes back.

The state has two sets: the elements that were added and never removed, and the removed ones.  Dots are not needed.

Definition: the two-phase set, Shapiro, Preguica, Baquero and Zawirski, "A comprehensive study of convergent and
commutative replicated data types" (INRIA RR-7506, 2011), specification 12.

Encoding: msgpack `[present, removed]`, each in the order of `element.sorted_elements`.
"""

from __future__ import annotations

from typing import ClassVar, Self

import msgspec

from knhk_mesh.crdt.crdt_type import CrdtType, Past
from knhk_mesh.crdt.dot import Stamp, unknown_action
from knhk_mesh.crdt.element import Element, check_element, sorted_elements

_ENCODER = msgspec.msgpack.Encoder()


class TwoPSet(CrdtType):
    """A set to which a removed element never comes back.  Its actions `add` and `remove` have the element as value."""

    __slots__ = ("_present", "_removed")

    ACTIONS: ClassVar[tuple[str, ...]] = ("add", "remove")

    def __init__(self) -> None:
        self._present: set[Element] = set()
        self._removed: set[Element] = set()

    @classmethod
    def check(cls, action: str, value: object) -> None:
        if action not in cls.ACTIONS:
            raise unknown_action("TwoPSet", action, cls.ACTIONS)
        check_element(value)

    def apply(self, action: str, value: object, stamp: Stamp) -> None:
        self.check(action, value)
        changed = {check_element(value)}
        self._join(changed if action == "add" else set(), changed if action == "remove" else set())

    def absorb(self, delta: Self) -> None:
        self._join(delta._present, delta._removed)

    def value(self) -> list[Element]:
        """The elements: integers ascending, then strings ascending."""
        return sorted_elements(self._present)

    def encode(self) -> bytes:
        return _ENCODER.encode((self.value(), sorted_elements(self._removed)))

    def snapshot(self) -> bytes:
        return _ENCODER.encode((self._present, self._removed))

    @classmethod
    def restore(cls, snapshot: bytes, past: Past) -> Self:
        new = cls()
        new._present, new._removed = msgspec.msgpack.decode(snapshot, type=tuple[set[Element], set[Element]])
        return new

    def _join(self, present: set[Element], removed: set[Element]) -> None:
        self._removed |= removed
        self._present |= present
        self._present -= self._removed
