"""GSet: a set that only grows.

The state is the set of all added elements, and the join is the union.  Dots are not needed, because duplicates, replays
and the two branches of a fork add an element only once anyway.

Definition: Shapiro, Preguica, Baquero and Zawirski, "A comprehensive study of convergent and commutative replicated
data types" (INRIA RR-7506, 2011), specification 11.  The delta of an add is the set with only this element, as in
Almeida, Shoker and Baquero, "Delta state replicated data types" (J.  Parallel Distrib.  Comput. 111, 2018).

Encoding: msgpack `[element, ...]` in the order of `element.sorted_elements`.
"""

from __future__ import annotations

from typing import ClassVar, Self

import msgspec

from knhk_mesh.crdt.crdt_type import CrdtType, Past
from knhk_mesh.crdt.dot import Stamp, unknown_action
from knhk_mesh.crdt.element import Element, check_element, sorted_elements

_ENCODER = msgspec.msgpack.Encoder()


class GSet(CrdtType):
    """A grow-only set of elements.  Its action is `add`, with the element as value."""

    __slots__ = ("_elements",)

    ACTIONS: ClassVar[tuple[str, ...]] = ("add",)

    def __init__(self) -> None:
        self._elements: set[Element] = set()

    @classmethod
    def check(cls, action: str, value: object) -> None:
        _added(action, value)

    def apply(self, action: str, value: object, stamp: Stamp) -> None:
        self._elements.add(_added(action, value))

    def absorb(self, delta: Self) -> None:
        self._elements |= delta._elements

    def value(self) -> list[Element]:
        """The elements: integers ascending, then strings ascending."""
        return sorted_elements(self._elements)

    def encode(self) -> bytes:
        return _ENCODER.encode(self.value())

    def snapshot(self) -> bytes:
        return _ENCODER.encode(self._elements)

    @classmethod
    def restore(cls, snapshot: bytes, past: Past) -> Self:
        new = cls()
        new._elements = msgspec.msgpack.decode(snapshot, type=set[Element])
        return new


def _added(action: str, value: object) -> Element:
    if action != "add":
        raise unknown_action("GSet", action, GSet.ACTIONS)
    return check_element(value)
