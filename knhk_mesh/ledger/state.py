"""The state of the mesh on one node, computed from the accepted commits, and two ways to compare states.

`VersionedState` has the specification's three fields in corrected form.  `version` is the list of branch heads, instead
of a "Lamport clock per peer" (docs/specification 34).  `data` has the objects.  `merkle_root` is the root over the
heads (19).

Equal roots show equal accepted commits, but not equal objects.  `digest` is computed from the objects themselves and is
never cached.  So it also finds an operation that was accepted and not applied.
"""

from __future__ import annotations

from hashlib import blake2b

import msgspec

from knhk_mesh.crdt import TYPES, CrdtType, Stamp, type_called
from knhk_mesh.formats.commits import Commit
from knhk_mesh.ledger.log import CommitLog
from knhk_mesh.ledger.named_dots import operations_of

ObjectKey = tuple[str, str]
"""(type, object name).  Two objects of different types may have the same name."""


class StateSnapshot(msgspec.Struct, frozen=True):
    objects: dict[ObjectKey, bytes]
    folded: int
    put_aside: int


class VersionedState:
    """The objects after all operations of the commits that `log` has accepted.  It is their `Past` in a compaction."""

    __slots__ = ("_aside", "_log", "_put_aside", "data", "folded")

    def __init__(self, log: CommitLog) -> None:
        self._log = log
        self.data: dict[ObjectKey, CrdtType] = {}
        self.folded = 0
        self._aside = log.store.pages(b"m", int, bytes)
        self._put_aside = 0

    @property
    def version(self) -> list[bytes]:
        """The ids of the branch heads, ascending."""
        return sorted(self._log.heads)

    @property
    def merkle_root(self) -> bytes:
        """The Merkle root over the branch heads (32 bytes).  Equal roots mean equal accepted commits."""
        return self._log.root()

    def fold(self, commit: Commit) -> None:
        """Apply the operations of a newly accepted commit.  Its past must have been applied already."""
        for index, operation in enumerate(operations_of(commit, self._log.held)):
            target = self.object(operation.type, operation.object)
            stamp = Stamp(commit.clock, commit.author, (commit.id, index), operation.time or commit.time)
            target.apply(operation.action, operation.value, stamp)
        self.folded += len(commit.operations)

    def object(self, kind: str, name: str) -> CrdtType:
        """The object called `name` of type `kind` (a key of `crdt.TYPES`).  It is created if absent."""
        key = (kind, name)
        found = self.data.get(key)
        if found is None:
            found = self.data[key] = TYPES[kind]()
        return found

    def shown(self, kind: str, name: str) -> CrdtType:
        """The object called `name`, only for reading.  An absent object is shown in its initial state, and not created.

        Raises InvalidOperation for an unknown type.
        """
        found = self.data.get((kind, name))
        return found if found is not None else type_called(kind)()

    def compact(self) -> None:
        """Let each object drop what it no longer needs.  No value changes, and neither does the digest."""
        for one in self.data.values():
            one.compact(self)

    def has_applied(self, commit_id: bytes) -> bool:
        return commit_id in self._log.accepted

    def put_aside(self, data: bytes) -> int:
        self._put_aside += 1
        self._aside[self._put_aside] = data
        return self._put_aside

    def fetch(self, number: int) -> bytes:
        data: bytes = self._aside[number]
        return data

    def snapshot(self) -> StateSnapshot:
        return StateSnapshot({key: one.snapshot() for key, one in self.data.items()}, self.folded, self._put_aside)

    def restore(self, snapshot: StateSnapshot) -> None:
        """Load a checkpoint's objects into this empty state."""
        self.folded, self._put_aside = snapshot.folded, snapshot.put_aside
        for (kind, name), data in snapshot.objects.items():
            self.data[kind, name] = TYPES[kind].restore(data, self)

    def digest(self) -> bytes:
        """A hash of the states of all objects (32 bytes): equal states have equal digests.  O(state), never cached."""
        hasher = blake2b(digest_size=32, person=b"knhk.values")
        empty: dict[str, bytes] = {}
        for kind, name in sorted(self.data):
            encoded = self.data[kind, name].summary()
            if kind not in empty:
                empty[kind] = TYPES[kind]().summary()
            if encoded == empty[kind]:
                continue  # an object without operations must not change the digest
            for part in (kind.encode(), name.encode(), encoded):
                hasher.update(len(part).to_bytes(8, "big"))
                hasher.update(part)
        return hasher.digest()
