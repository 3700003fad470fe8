"""The base class of all replicated data types.

The state of an object is the join of the deltas of all its operations in the accepted commits.  An operation is plain
data, (action, value), as in the body of a signed commit.  Its delta is a pure function of the operation and its stamp
(`dot.py`), and is the same on every node.  The join is a least upper bound.  So nodes that accepted the same commits
have equal states, in whatever order the commits arrived.

**Compaction.**  A node applies each operation exactly once, and joins no states.  So at a checkpoint it drops what only
a join or a duplicate would need: see `compact`.  Nodes compact at different times, so they compare `summary`, which
compaction does not change, and not `encode`.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import Any, ClassVar, Protocol, Self, TypeAlias

from knhk_mesh.crdt.dot import Stamp
from knhk_mesh.crdt.write_time import WriteTime

Scope: TypeAlias = tuple[int | str, ...]
"""A part of an object, as a path: an element of a set, or a key of a map, the type under it and a part of that."""


class Past(Protocol):
    """What compaction needs of the node."""

    def has_applied(self, commit_id: bytes) -> bool:
        """Whether the operations of this commit are applied, and so never come again."""
        ...

    def put_aside(self, data: bytes) -> int:
        """Move `data` out of memory.  Returns the number by which `fetch` finds it."""
        ...

    def fetch(self, number: int) -> bytes: ...


class CrdtType(ABC):
    """The base class of the replicated data types.  An instance is the state of one object.  A new one is empty."""

    __slots__ = ()

    ACTIONS: ClassVar[tuple[str, ...]]
    NAMES_SEEN: ClassVar[tuple[str, ...]] = ()
    """The actions that replace or remove earlier operations, which their author had seen.

    `prepare` makes their value a pair: the client's value, and the dots (names) of these earlier operations.
    """

    @classmethod
    @abstractmethod
    def check(cls, action: str, value: object) -> None:
        """Raise InvalidOperation, in one line, unless (action, value) is a well-formed operation."""

    def prepare(self, action: str, value: object) -> object:
        """Convert a client's request to the value of an operation.  It may depend on the present state.

        The result must still pass `check`.
        """
        return value

    @classmethod
    def scope(cls, action: str, value: Any) -> Scope | None:
        """The part of the object in which a client's valid request names all earlier operations.  None if in none."""
        return None

    def time_to_exceed(self, action: str, value: Any) -> WriteTime | None:
        """The time of the register that a client's valid request writes.  None if it writes no register."""
        return None

    @classmethod
    def resolved(cls, action: str, value: Any) -> dict[str, int]:
        """For the client: {"dots": n}, where n is how many earlier operations this one replaces or removes.

        It is {} for actions that never replace any.  `value` is the checked result of `prepare`.
        """
        return {"dots": len(value[1])} if action in cls.NAMES_SEEN else {}

    @abstractmethod
    def apply(self, action: str, value: object, stamp: Stamp) -> None:
        """Apply an operation to this state.

        Every well-formed operation succeeds, even if its target is absent.  For other operations it raises
        InvalidOperation, and the state does not change.
        """

    @abstractmethod
    def absorb(self, delta: Self) -> None:
        """Join `delta` into this state, in time O(size of delta).  The two states share no data afterwards."""

    @abstractmethod
    def value(self) -> Any:
        """The value for a reader as plain data in a fixed order."""

    @abstractmethod
    def encode(self) -> bytes:
        """The canonical bytes of the state: equal states have equal bytes."""

    def compact(self, past: Past) -> None:  # noqa: B027 (most types have nothing to drop)
        """Drop what a state does not need if it gets each operation once.  It must not be joined afterwards."""

    def summary(self) -> bytes:
        """Canonical bytes that depend only on the applied operations, and not on compaction."""
        return self.encode()

    def snapshot(self) -> bytes:
        """The bytes from which `restore` makes this state again.  They need not be canonical, which saves a sort."""
        raise NotImplementedError

    @classmethod
    def restore(cls, snapshot: bytes, past: Past) -> Self:
        """The state of a `snapshot`."""
        raise NotImplementedError

    @classmethod
    def delta(cls, action: str, value: object, stamp: Stamp) -> Self:
        """A new state that contains only this operation."""
        new = cls()
        new.apply(action, value, stamp)
        return new

    def join(self, other: Self) -> Self:
        """The least upper bound of the two states, as a new state that shares no data with them."""
        new = type(self)()
        new.absorb(self)
        new.absorb(other)
        return new

    def __eq__(self, other: object) -> bool:
        return type(other) is type(self) and isinstance(other, CrdtType) and self.encode() == other.encode()

    __hash__ = None  # type: ignore[assignment]

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.value()})"
