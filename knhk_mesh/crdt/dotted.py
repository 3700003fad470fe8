"""The base of the types whose operations name what their author had seen.

The state has entries under keys.  An entry is plain data of one operation, with that operation's dot.  *Present* has
the entries that no operation has named, *removed* has the dots that operations have named.  The join unites both parts,
and takes the removed dots out of present.

An operation names the dots that its author had seen under the key, and takes away only those.  A concurrent operation
has another dot, so its entry stays.  If an operation arrives before another one that it names, the other one has no
effect when it arrives.

Removed dots are stored for each key.  If a Byzantine node names the dot of another key, this has no effect.  A forged
state can have two entries for one dot.  Then the greater encoding wins, so that the join remains a least upper bound.

Source: the dot stores of Almeida, Shoker and Baquero, "Delta state replicated data types" (J.  Parallel Distrib.
Comput. 111, 2018).  They replace the removed dots by one version vector.  That is not possible here: an entry "all
operations of this actor up to here" is ambiguous after the actor has signed two branches.  So a removed dot is kept
until compaction finds that its operation has been applied, and so cannot come any more.  Before that it must stay: a
Byzantine remove can name an add outside its past, which some nodes get earlier and others later.

Encoding: msgpack `[present, removed]`, each a list of `[key, [[commit id, index, ...], ...]]`, where the entry follows
the index.  Keys are in the order of `element.sorted_elements`, dots ascending, and no key has an empty list.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Collection, Iterable, Mapping
from typing import Any, Self, TypeAlias

import msgspec

from knhk_mesh.crdt.crdt_type import CrdtType, Past, Scope
from knhk_mesh.crdt.dot import Dot, InvalidOperation, Stamp, check_dots, sorted_dots, unknown_action
from knhk_mesh.crdt.element import Element, sorted_elements

DOTS_MAX = 768
"""The most dots in a commit that has only dots.  A remove that names more needs several (`ledger/named_dots.py`)."""

Entry: TypeAlias = tuple[Any, ...]

_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(tuple[dict[Element, dict[Dot, Entry]], dict[Element, set[Dot]]]).decode


class Dotted(CrdtType):
    """The base class of types in which an operation can replace or remove earlier ones that its author had seen.

    The state has entries under keys.  A subclass says which key an operation is about (`_key`), and which entry it
    leaves (`_entry`).
    """

    __slots__ = ("_present", "_removed")

    def __init__(self) -> None:
        # No key has an empty collection, so equal states are equal dicts.
        self._present: dict[Element, dict[Dot, Entry]] = {}
        self._removed: dict[Element, set[Dot]] = {}

    @classmethod
    @abstractmethod
    def _key(cls, action: str, value: Any) -> Element:
        """The key that a client's request is about.  Raises InvalidOperation if its value is malformed."""

    @classmethod
    def _entry(cls, action: str, value: Any) -> Entry | None:
        """The entry that a client's request leaves in the state, or None if it only removes others."""
        return (action,)

    @classmethod
    def check(cls, action: str, value: object) -> None:
        cls._parts(action, value)

    @classmethod
    def scope(cls, action: str, value: Any) -> Scope | None:
        return (cls._key(action, value),) if action in cls.NAMES_SEEN else None

    def prepare(self, action: str, value: object) -> object:
        """The value of the operation that a client requested.

        For an action of NAMES_SEEN, it includes the dots of all entries that are now under the key.
        """
        if action not in self.NAMES_SEEN:
            return value
        return [value, sorted_dots(self._present.get(self._key(action, value), ()))]

    def apply(self, action: str, value: object, stamp: Stamp) -> None:
        key, asked, dots = self._parts(action, value)
        self._remove(key, dots)
        entry = self._entry(action, asked)
        if entry is not None:
            self._add(key, stamp.dot, entry)

    def absorb(self, delta: Self) -> None:
        # The order of these loops has no effect, because all output is sorted.
        for key, dots in delta._removed.items():
            self._remove(key, dots)
        for key, entries in delta._present.items():
            for dot, entry in entries.items():
                self._add(key, dot, entry)

    def encode(self) -> bytes:
        removed = [(key, sorted_dots(dots)) for key, dots in _in_order(self._removed)]
        return _encode((self._sorted_present(), removed))

    def _sorted_present(self) -> list[tuple[Element, list[Entry]]]:
        return [(key, [(*dot, *entries[dot]) for dot in sorted(entries)]) for key, entries in _in_order(self._present)]

    def compact(self, past: Past) -> None:
        awaited = {key: {dot for dot in dots if not past.has_applied(dot[0])} for key, dots in self._removed.items()}
        self._removed = {key: dots for key, dots in awaited.items() if dots}

    def summary(self) -> bytes:
        return _encode(self._sorted_present())

    def snapshot(self) -> bytes:
        return _encode((self._present, self._removed))

    @classmethod
    def restore(cls, snapshot: bytes, past: Past) -> Self:
        new = cls()
        new._present, new._removed = _decode(snapshot)
        return new

    def __repr__(self) -> str:
        return f"{type(self).__name__}(present={self._present}, removed={self._removed})"

    @classmethod
    def _parts(cls, action: str, value: Any) -> tuple[Element, Any, list[Dot]]:
        """The key, the client's value and the named dots.  Raises InvalidOperation if the operation is malformed."""
        if action not in cls.ACTIONS:
            raise unknown_action(cls.__name__, action, cls.ACTIONS)
        if action not in cls.NAMES_SEEN:
            return cls._key(action, value), value, []
        if not isinstance(value, (list, tuple)) or len(value) != 2:
            raise InvalidOperation(f"{cls.__name__}: the value of {action} is a pair [client's value, dots seen]")
        return cls._key(action, value[0]), value[0], check_dots(value[1])

    def _add(self, key: Element, dot: Dot, entry: Entry) -> None:
        removed = self._removed.get(key)
        if removed is not None and dot in removed:
            return
        present = self._present.get(key)
        if present is None:
            self._present[key] = {dot: entry}
            return
        known = present.setdefault(dot, entry)
        if known != entry and _encode(known) < _encode(entry):
            present[dot] = entry

    def _remove(self, key: Element, dots: Collection[Dot]) -> None:
        if not dots:
            return
        self._removed.setdefault(key, set()).update(dots)
        present = self._present.get(key)
        if present is not None:
            for dot in dots:
                present.pop(dot, None)
            if not present:
                del self._present[key]


def _in_order(by_key: Mapping[Element, Any]) -> Iterable[tuple[Element, Any]]:
    return ((key, by_key[key]) for key in sorted_elements(by_key.keys()))
