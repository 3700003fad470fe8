"""ormap: each key has the value of its updates, without those that a remove of the key had seen.

Definition: the observed-reset map of Almeida, Shoker and Baquero, "Delta state replicated data types" (J. Parallel
Distrib. Comput. 111, 2018), with the keys of Riak's map: one key with two types has two values.
"""

from __future__ import annotations

from operator import itemgetter
from typing import Any, NamedTuple

from checkers import types  # the other types, which are registered only after this module
from checkers.types.data_type import DataType
from checkers.types.fold import Dot, Fold, Unseen, in_order
from checkers.types.update import Seen, Update


def meaning(seen: Seen) -> dict[str, Any]:
    """The values by "key:type".  The request of an update is ("update", [key, type, action, value])."""
    removed: dict[str, int] = {}
    for one in seen:
        if one.request[0] == "remove":
            removed[one.request[1]] = removed.get(one.request[1], 0) | one.past
    left: dict[tuple[str, str], list[Update]] = {}
    for one in seen:
        if one.request[0] == "update" and not removed.get(one.request[1][0], 0) >> one.number & 1:
            key, name, action, value = one.request[1]
            left.setdefault((key, name), []).append(Update((action, value), one.number, one.past))
    return {
        f"{key}:{name}": _listed(name, types.TYPES[name].meaning(updates))
        for (key, name), updates in sorted(left.items())
    }


def _listed(name: str, value: Any) -> Any:
    """The value of the type `name`, as a map shows it: sets become sorted lists."""
    return in_order(value) if types.TYPES[name].shows == "elements" else value


class _Taken(NamedTuple):
    """An update: the type under its key, and what the fold of this type must take."""

    name: str
    operation: dict[str, Any]
    number: int
    commit: dict[str, Any]


class Updates(Fold):
    """The updates of each key that no remove has named, and a fold for each type under the key."""

    __slots__ = ("_folds", "_updates")

    def __init__(self) -> None:
        self._updates: dict[str, Unseen] = {}
        self._folds: dict[tuple[str, str], Fold] = {}

    def take(self, operation: dict[str, Any], number: int, commit: dict[str, Any]) -> None:
        """Apply an update or a remove."""
        value, seen = operation["value"]
        removing = operation["action"] == "remove"
        key = value if removing else value[0]
        updates = self._updates.get(key)
        if updates is None:
            updates = self._updates[key] = Unseen()
        if removing:
            for name in {one.name for one in updates.remove(seen)}:
                self._fold_again(key, name)
            return
        _, name, action, argument = value
        inner = {"action": action, "value": [argument, seen] if action in types.TYPES[name].names_seen else argument}
        taken = _Taken(name, operation | inner, number, commit)
        dot: Dot = (commit["id"], number)
        updates.add(dot, taken)
        if dot in updates.left:
            self._give(key, taken)

    def _fold_again(self, key: str, name: str) -> None:
        """Compute the value of type `name` under `key` anew, because a remove has removed updates.

        No fold can forget an operation, so a new one takes the updates that are left.
        """
        del self._folds[key, name]
        for one in self._updates[key].left.values():
            if one.name == name:
                self._give(key, one)

    def _give(self, key: str, one: _Taken) -> None:
        fold = self._folds.get((key, one.name))
        if fold is None:
            fold = self._folds[key, one.name] = types.TYPES[one.name].fold()
        fold.take(one.operation, one.number, one.commit)

    def value(self) -> dict[str, Any]:
        """The values by "key:type"."""
        folds = sorted(self._folds.items(), key=itemgetter(0))
        return {f"{key}:{name}": _listed(name, fold.value()) for (key, name), fold in folds}


TYPE = DataType(
    shows="value",
    meaning=meaning,
    writes=("update", "remove"),
    names_seen=("update", "remove"),
    faster=Updates,
    replaces=("remove",),
    replaced=("update",),
    key=lambda value: value if isinstance(value, str) else value[0],
)
