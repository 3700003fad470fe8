"""What the values of the usual replicated types should be: `laws(Text, meaning=meanings.sequence)`.

docs/reference/crdt-meanings.md has the requests and the value of each.
The definitions of the sets and of the enable-wins flag
are those of `checkers.types`, by which campaigns are judged.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from typing import Any

from checkers.laws.forms import Forms, hashable
from checkers.laws.judge import NO_REQUEST, Function, Judge, ValueJudge
from checkers.laws.marks import RichTextMeaning
from checkers.laws.movable import MovableListMeaning
from checkers.laws.replica import OneOf
from checkers.laws.sequences import ListMeaning
from checkers.laws.trees import TreeMeaning
from checkers.laws.undo import UndoMeaning, WithUndo
from checkers.types import ewflag, orset, rwset, twopset
from checkers.types.update import MeaningOf, Seen, Update, latest

__all__ = [
    "add_wins_map",
    "add_wins_set",
    "counter",
    "disable_wins_flag",
    "enable_wins_flag",
    "grow_only_set",
    "last_writer_wins_map",
    "last_writer_wins_register",
    "movable_list",
    "multi_value_register",
    "ordered_tree",
    "peritext",
    "remove_wins_map",
    "remove_wins_set",
    "rich_text",
    "sequence",
    "sequence_without_interleaving",
    "sequence_without_interleaving_both_ways",
    "tree",
    "two_phase_set",
    "undo",
    "weak_sequence",
]
_COLLECTIONS = (set, frozenset, list, tuple)


class _Bundled(Function):
    """A function that gets only requests of known forms.  A user's own meaning may call it."""

    def __init__(self, name: str, forms: Forms, function: MeaningOf, comparable: Callable[[Any], Any] | None = None):
        super().__init__(function)
        self.name = f"meanings.{name}"
        self._forms = forms
        self._comparable = comparable

    def __call__(self, seen: Seen) -> Any:
        for update in seen:
            self._forms.check(update.request, self.name)
        return self.function(seen)

    def judge(self) -> Judge:
        return WithUndo(self, _CheckingJudge(self.function, lambda request: self._forms.check(request, self.name)))

    def comparable(self, value: Any) -> Any:
        return self._comparable(value) if self._comparable else value


class _CheckingJudge(ValueJudge):
    def __init__(self, function: MeaningOf, check: Callable[[Any], None]) -> None:
        super().__init__(function)
        self._check = check

    def note(self, update: Update, author: int, time: int) -> None:
        if update.request is not NO_REQUEST:
            self._check(update.request)
        super().note(update, author, time)


def _counted(value: Any) -> Any:
    """A collection without its order.  An item that is listed twice still makes a difference."""
    return Counter(map(hashable, value)) if isinstance(value, _COLLECTIONS) else value


def _distinct(value: Any) -> Any:
    return set(map(hashable, value)) if isinstance(value, _COLLECTIONS) else value


class _Unordered:
    """Equal to each collection that `comparable` does not tell from `items`."""

    def __init__(self, items: Iterable[Any], comparable: Callable[[Any], Any]) -> None:
        self._items = list(items)
        self._comparable = comparable

    def __eq__(self, other: object) -> bool:
        return bool(self._comparable(other) == self._comparable(self._items))

    def __repr__(self) -> str:
        return f"{sorted(self._items, key=repr)!r}, in any order"


def _set(name: str, forms: Forms, members: MeaningOf) -> _Bundled:
    def meaning(seen: Seen) -> _Unordered:
        return _Unordered(members([_with_hashable_item(update) for update in seen]), _counted)

    return _Bundled(name, forms, meaning, _counted)


def _with_hashable_item(update: Update) -> Update:
    action, item = update.request
    if isinstance(item, str | int):
        return update
    return Update((action, hashable(item)), update.number, update.past)


class _Entries:
    """Equal to each dict that has one of the allowed values for each key.  An `optional` key may be absent."""

    def __init__(self, allowed: dict[Any, OneOf], optional: set[Any]) -> None:
        self._allowed = allowed
        self._optional = optional

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, dict) or not self._allowed.keys() - self._optional <= other.keys():
            return False
        return all(key in self._allowed and self._allowed[key] == value for key, value in other.items())

    def __repr__(self) -> str:
        entries = []
        for key, values in self._allowed.items():
            absent = " or absent" if key in self._optional else ""
            entries.append(f"{key!r}: {values!r}{absent}")
        return f"{{{', '.join(entries)}}}"


def _map(name: str, *, put_may_win: bool, remove_may_win: bool) -> _Bundled:
    """Each key shows one of its latest puts.  The flags decide if a remove is among its latest updates, too."""

    def meaning(seen: Seen) -> _Entries:
        by_key: dict[Any, list[Update]] = {}
        for update in seen:
            by_key.setdefault(update.request[1], []).append(update)
        allowed, optional = {}, set()
        for key, updates in by_key.items():
            requests = [update.request for update in latest(updates)]
            values = [request[2] for request in requests if request[0] == "put"]
            is_removed = len(values) < len(requests)
            if values and (put_may_win or not is_removed):
                allowed[key] = OneOf(values)
            if is_removed and remove_may_win:
                optional.add(key)
        return _Entries(allowed, optional)

    return _Bundled(name, Forms(put=("key", "value"), remove=("key",)), meaning)


def _latest_values(seen: Seen) -> list[Any]:
    return [update.request[1] for update in latest(seen)]


def _all_latest_values(seen: Seen) -> _Unordered:
    return _Unordered(_latest_values(seen), _distinct)


def _one_latest_value(seen: Seen) -> Any:
    """Before the first write, a register may show any initial value."""
    return OneOf(_latest_values(seen)) if seen else ...


def _sum(seen: Seen) -> Any:
    return sum(update.request[1] for update in seen)


def _only_enables_are_latest(seen: Seen) -> bool:
    return bool(seen) and all(update.request[0] == "enable" for update in latest(seen))


sequence = ListMeaning("meanings.sequence")
weak_sequence = ListMeaning("meanings.weak_sequence", is_strong=False)
sequence_without_interleaving = ListMeaning("meanings.sequence_without_interleaving", word_steps=(1,))
sequence_without_interleaving_both_ways = ListMeaning(
    "meanings.sequence_without_interleaving_both_ways", word_steps=(1, 0)
)
movable_list = MovableListMeaning()
rich_text = RichTextMeaning("meanings.rich_text", merges_marks=False)
peritext = RichTextMeaning("meanings.peritext", merges_marks=True)
tree = TreeMeaning("meanings.tree", is_ordered=False)
ordered_tree = TreeMeaning("meanings.ordered_tree", is_ordered=True)
undo = UndoMeaning()

_ADD_AND_REMOVE = Forms(add=("item",), remove=("item",))
grow_only_set = _set("grow_only_set", Forms(add=("item",)), orset.meaning)
two_phase_set = _set("two_phase_set", _ADD_AND_REMOVE, twopset.meaning)
add_wins_set = _set("add_wins_set", _ADD_AND_REMOVE, orset.meaning)
remove_wins_set = _set("remove_wins_set", _ADD_AND_REMOVE, rwset.meaning)

last_writer_wins_map = _map("last_writer_wins_map", put_may_win=True, remove_may_win=True)
add_wins_map = _map("add_wins_map", put_may_win=True, remove_may_win=False)
remove_wins_map = _map("remove_wins_map", put_may_win=False, remove_may_win=True)

_WRITE = Forms(write=("value",))
multi_value_register = _Bundled("multi_value_register", _WRITE, _all_latest_values, _distinct)
last_writer_wins_register = _Bundled("last_writer_wins_register", _WRITE, _one_latest_value)

counter = _Bundled("counter", Forms(add=("amount",)), _sum)

_SWITCH = Forms(enable=(), disable=())
enable_wins_flag = _Bundled("enable_wins_flag", _SWITCH, ewflag.meaning)
disable_wins_flag = _Bundled("disable_wins_flag", _SWITCH, _only_enables_are_latest)
