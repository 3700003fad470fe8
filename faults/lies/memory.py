"""The latest messages that the Byzantine nodes have sent or were sent.  They know no others."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import count
from operator import attrgetter

from faults.lies.names import Names
from faults.lies.trees import Path, Tree, is_branch, key_of, kind_of, parts, shape_of

KEPT_A_KIND = 24
KINDS_MAX = 64


@dataclass(frozen=True)
class Message:
    number: int
    """Later messages have higher numbers.  The copies of a broadcast have the same."""
    sender: int
    kind: str
    tree: Tree

    @cached_property
    def parts(self) -> list[tuple[Path, Tree]]:
        return list(parts(self.tree))

    @cached_property
    def _values(self) -> frozenset[Tree]:
        return frozenset(part for _, part in self.parts if not is_branch(part))

    @cached_property
    def _branches(self) -> list[Tree]:
        return [part for _, part in self.parts if is_branch(part)]

    def mentions(self, values: Iterable[Tree]) -> bool:
        """Whether one of the values stands anywhere in the message."""
        return any(value in (self._branches if is_branch(value) else self._values) for value in values)


class Memory:
    """Each kind has its own room, so that frequent messages do not push out the rare ones."""

    def __init__(self, names: Sequence[str]) -> None:
        self.nodes = range(len(names))
        self.names = Names(names)
        self._by_kind: dict[str, deque[Message]] = {}
        self._latest: dict[int, Message] = {}
        self._numbers = count()

    def remember(self, sender: int, tree: Tree) -> Message:
        latest = self._latest.get(sender)
        if latest is not None and latest.tree == tree:
            return latest
        message = self._latest[sender] = Message(next(self._numbers), sender, kind_of(tree), tree)
        self.names.learn(sender, tree)
        if message.kind not in self._by_kind and len(self._by_kind) >= KINDS_MAX:
            del self._by_kind[next(iter(self._by_kind))]
        self._by_kind.setdefault(message.kind, deque(maxlen=KEPT_A_KIND)).append(message)
        return message

    def of_kind(self, kind: str) -> list[Message]:
        """The newest comes first, as in all methods."""
        return list(reversed(self._by_kind.get(kind, ())))

    def messages(self) -> list[Message]:
        kept = (message for of_kind in self._by_kind.values() for message in of_kind)
        return sorted(kept, key=attrgetter("number"), reverse=True)

    def like(self, path: Path, part: Tree) -> Iterator[Tree]:
        """Yield the values that could stand where `part` does: those of such a field, and dictionaries of its shape."""
        key, is_item = key_of(path), type(path[-1]) is int
        shape = shape_of(part) if isinstance(part, dict) else None
        for message in self.messages():
            for its_path, other in message.parts:
                has_its_shape = shape is not None and isinstance(other, dict) and other.keys() == shape
                if has_its_shape or (its_path and key_of(its_path) == key and (type(its_path[-1]) is int) == is_item):
                    yield other
