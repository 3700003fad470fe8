"""ORMap: a map whose values are objects of any type, also maps.  An update wins over a concurrent remove.

Each update leaves an entry under its key.  A remove names the updates that its author had seen, and takes away only
those ("observed reset").  The value under a key is what the remaining updates mean for the value's type.  So no type
needs an operation that resets it.  `dotted.py` has the state and the join.

An update is `[key, type, action, value]`.  One key with two types has two values.  The dots that an inner operation
names are those of other updates of the map, because these have made the inner value.

A key with several updates keeps its objects, and each further update is applied to them.  Otherwise each update of a
key would take longer than the one before.  After a remove they are computed again.

A read only copies the *view*, which has the plain values of all keys and is part of a checkpoint.  An operation renews
the view of its key at once if the key has few updates.  A key with many may have a large value, which must not be
listed for each write.  So it becomes *stale*, and waits for the next read or checkpoint.

No update of a present key can be dropped, not even an overwritten one: a concurrent remove may take away the later
update and uncover it.  But only a remove needs the updates themselves.  So compaction keeps the values and the newest
update of a key, and *puts the others aside*, on the disk.  A remove of the key brings them back.

Definition: Almeida, Shoker and Baquero, "Delta state replicated data types" (J.  Parallel Distrib.  Comput. 111, 2018),
section 7.4; the keys with types are those of Riak's map (Brown et al., "Riak DT map", PaPEC 2014).
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Any, ClassVar, NamedTuple, Self

import msgspec

from knhk_mesh import crdt  # the other types, which are registered only after this module
from knhk_mesh.crdt.crdt_type import CrdtType, Past, Scope
from knhk_mesh.crdt.dot import Dot, InvalidOperation, Stamp, sorted_dots
from knhk_mesh.crdt.dotted import Dotted, Entry
from knhk_mesh.crdt.element import Element, check_element
from knhk_mesh.crdt.write_time import WriteTime

MAPS_MAX = 8
"""The greatest number of maps inside each other.  Without a limit, the stack would decide which commits are valid."""
FEW_UPDATES = 8


class _Aside(NamedTuple):
    """So many `updates` of a key are put aside.  They are in a linked list of batches, which begins at `newest`."""

    updates: int
    newest: int


class _Batch(NamedTuple):
    older: int | None
    entries: dict[Dot, Entry]


class _Snapshot(NamedTuple):
    """`values` has the snapshot of each type's object, for the keys in `aside`.

    `view` is JSON, because a counter may exceed the 64 bits of msgpack.  If it is None, it is computed again.
    """

    dotted: bytes
    aside: dict[Element, _Aside]
    values: dict[Element, dict[str, bytes]]
    view: bytes | None = None


class ORMap(Dotted):
    """A map from keys to objects of any type.  An update wins over a concurrent remove.

    Its actions are `update`, with `[key, type, action, value]` as value, and `remove`, with the key as value.
    """

    __slots__ = ("_aside", "_computed", "_is_sorted", "_past", "_stale", "_view")

    ACTIONS: ClassVar[tuple[str, ...]] = ("update", "remove")
    NAMES_SEEN: ClassVar[tuple[str, ...]] = ACTIONS

    def __init__(self) -> None:
        super().__init__()
        self._computed: dict[Element, dict[str, CrdtType]] = {}
        self._aside: dict[Element, _Aside] = {}
        self._past: Past | None = None
        self._view: dict[str, Any] = {}
        self._is_sorted = True
        self._stale: dict[Element, None] = {}  # an empty set would take three times the memory, in each inner map

    @classmethod
    def scope(cls, action: str, value: Any) -> Scope | None:
        if action != "update":
            return super().scope(action, value)
        key, name, inner, argument = value
        inside = crdt.TYPES[name].scope(inner, argument)
        return None if inside is None else (key, name, *inside)

    def prepare(self, action: str, value: Any) -> object:
        """The value of the operation that a client requested.  It names the updates that it replaces or removes."""
        key = self._key(action, value)
        if action != "update":
            self._bring_back(key)
            return super().prepare(action, value)
        _, name, inner, argument = value
        state = self._value_under(key, name)
        prepared: Any = state.prepare(inner, argument)
        return [value, prepared[1] if inner in state.NAMES_SEEN else []]

    def time_to_exceed(self, action: str, value: Any) -> WriteTime | None:
        if action != "update":
            return None
        key, name, inner, argument = value
        return self._value_under(key, name).time_to_exceed(inner, argument)

    def apply(self, action: str, value: object, stamp: Stamp) -> None:
        key, asked, dots = self._parts(action, value)
        if action == "update":
            entry = (stamp.clock, stamp.author, asked, sorted_dots(dots))
            self._add(key, stamp.dot, (*entry, *stamp.time))
        else:
            self._remove(key, dots)

    def value(self) -> dict[str, Any]:
        """The values by "key:type", ascending."""
        self._renew_stale()
        if not self._is_sorted:
            self._view = {label: self._view[label] for label in sorted(self._view)}
            self._is_sorted = True
        return _copy_of(self._view)

    def compact(self, past: Past) -> None:
        super().compact(past)
        self._past = past
        for key in [key for key, entries in self._present.items() if len(entries) > 1]:
            for value in self._values(key).values():
                value.compact(past)
            older = self._present[key]
            self._present[key] = dict([older.popitem()])
            updates, newest = self._aside.get(key, (0, None))
            batch = msgspec.msgpack.encode(_Batch(newest, older))
            self._aside[key] = _Aside(updates + len(older), past.put_aside(batch))

    def _bring_back(self, key: Element) -> None:
        """Load the updates of `key` that were put aside."""
        aside = self._aside.pop(key, None)
        number = None if aside is None else aside.newest
        while number is not None:
            assert self._past is not None
            number, entries = msgspec.msgpack.decode(self._past.fetch(number), type=_Batch)
            self._present[key].update(entries)

    def summary(self) -> bytes:
        keys = []
        for key in sorted(self._present):
            summaries = sorted((name, value.summary()) for name, value in self._values(key).items())
            keys.append((key, self._count_updates(key), summaries))
        return msgspec.msgpack.encode(keys)

    def snapshot(self) -> bytes:
        values = {key: {name: value.snapshot() for name, value in self._values(key).items()} for key in self._aside}
        self._renew_stale()
        view = msgspec.json.encode(self._view)
        return msgspec.msgpack.encode(_Snapshot(super().snapshot(), self._aside, values, view))

    @classmethod
    def restore(cls, snapshot: bytes, past: Past) -> Self:
        dotted, aside, values, view = msgspec.msgpack.decode(snapshot, type=_Snapshot)
        new = super().restore(dotted, past)
        new._aside, new._past = aside, past
        for key, by_type in values.items():
            new._computed[key] = {name: crdt.TYPES[name].restore(data, past) for name, data in by_type.items()}
        if view is None:
            for key in new._present:
                new._renew(key)
        else:
            new._view = msgspec.json.decode(view)
            new._is_sorted = False
        return new

    @classmethod
    def _key(cls, action: str, value: Any) -> Element:
        if action != "update":
            return _checked_key(value)
        if not isinstance(value, (list, tuple)) or len(value) != 4 or any(type(one) is not str for one in value[:3]):
            raise InvalidOperation("ORMap: an update is [key, type, action, value]; the first three are strings")
        crdt.type_called(value[1])
        inner, maps = value[3], 1
        while isinstance(inner, (list, tuple)) and inner:
            inner, maps = inner[-1], maps + 1
        if maps > MAPS_MAX:
            raise InvalidOperation(f"ORMap: {maps} maps inside each other; at most {MAPS_MAX}")
        return _checked_key(value[0])

    @classmethod
    def _parts(cls, action: str, value: Any) -> tuple[Element, Any, list[Dot]]:
        key, asked, dots = super()._parts(action, value)
        if action == "update":
            _, name, inner, _ = asked
            kind = crdt.TYPES[name]
            if dots and inner not in kind.NAMES_SEEN:
                raise InvalidOperation(f"ORMap: {inner} of {name} names no dots, got {len(dots)}")
            kind.check(inner, _operation(kind, asked, sorted_dots(dots)))
        return key, asked, dots

    def _add(self, key: Element, dot: Dot, entry: Entry) -> None:
        if dot in self._present.get(key, ()):  # in a forged state, `entry` may replace another update
            self._forget_values(key)
        super()._add(key, dot, entry)
        if key in self._computed and dot in self._present[key]:
            _apply_update(self._computed[key], dot, entry)
        self._changed(key)

    def _remove(self, key: Element, dots: Collection[Dot]) -> None:
        self._bring_back(key)
        super()._remove(key, dots)
        self._forget_values(key)
        self._changed(key)

    def _forget_values(self, key: Element) -> None:
        self._computed.pop(key, None)
        for name in crdt.TYPES:
            self._view.pop(f"{key}:{name}", None)

    def _count_updates(self, key: Element) -> int:
        aside = self._aside.get(key)
        return len(self._present.get(key, ())) + (aside.updates if aside else 0)

    def _changed(self, key: Element) -> None:
        if self._count_updates(key) <= FEW_UPDATES:
            self._renew(key)
        else:
            self._stale[key] = None

    def _renew_stale(self) -> None:
        for key in self._stale:
            self._renew(key)
        self._stale.clear()

    def _renew(self, key: Element) -> None:
        """Put the present values of `key` into the view."""
        for name, one in self._values(key).items():
            label = f"{key}:{name}"
            if label not in self._view:
                self._is_sorted = False
            self._view[label] = one.value()

    def _value_under(self, key: Element, name: str) -> CrdtType:
        """The object of the type `name` under a key, only for reading."""
        return self._values(key).get(name, crdt.TYPES[name]())

    def _values(self, key: Element) -> dict[str, CrdtType]:
        """The objects under a key, by type, only for reading.  The order of the key's updates does not matter."""
        if key in self._computed:
            return self._computed[key]
        values: dict[str, CrdtType] = {}
        updates = self._present.get(key, {})
        for dot, entry in updates.items():
            _apply_update(values, dot, entry)
        if len(updates) > 1:  # most keys of a large map have one update, and their objects would double its memory
            self._computed[key] = values
        return values


def _copy_of(view: dict[str, Any]) -> dict[str, Any]:
    """A copy that shares no list and no dict with `view`.  A list has only elements."""
    copy = view.copy()
    for label, value in view.items():
        if type(value) is list:
            copy[label] = value.copy()
        elif type(value) is dict:
            copy[label] = _copy_of(value)
    return copy


def _apply_update(values: dict[str, CrdtType], dot: Dot, entry: Entry) -> None:
    clock, author, asked, dots, *time = entry
    _, name, inner, _ = asked
    kind = crdt.TYPES[name]
    if name not in values:
        values[name] = kind()
    values[name].apply(inner, _operation(kind, asked, dots), Stamp(clock, author, dot, tuple(time)))


def _operation(kind: type[CrdtType], asked: Any, dots: Any) -> Any:
    """The value of the operation inside an update, with `dots` if its type needs them."""
    _, _, inner, argument = asked
    return [argument, dots] if inner in kind.NAMES_SEEN else argument


def _checked_key(value: object) -> Element:
    if type(value) is not str:
        raise InvalidOperation(f"ORMap: a key is a string, got {type(value).__name__}")
    return check_element(value)
