"""The records of forgotten members.  They are on the disk, and a node needs them for three things:

* A commit is valid only if its author was admitted, and a node that catches up needs the proof of that.
* A tombstone must still refuse the older records of its member.
* Two sides of a partition may have forgotten each other, and have no seed on the other side.  So a node now and
  then visits one forgotten member, drawn from all that have not left.
"""

from __future__ import annotations

from collections.abc import Callable, MutableMapping
from functools import lru_cache

import msgspec

from knhk_mesh.archive.tables import RecordFormat, Store
from knhk_mesh.effects import RandomSource, Record
from knhk_mesh.errors import ConfigError
from knhk_mesh.formats.peer_records import PeerRecord, decode_record
from knhk_mesh.identity import AgentId

KIND = "forgotten"
VERIFIED_MAX = 256
_RECORDS = RecordFormat(KIND, key_of=lambda data: decode_record(data).agent, decode=decode_record)


class FormerMembers:
    """A member that has returned stays here with its old record.  The peer table then has the one that counts."""

    def __init__(self, store: Store) -> None:
        self._records: MutableMapping[AgentId, PeerRecord] = store.records(b"f", _RECORDS)
        self._to_visit: MutableMapping[int, AgentId] = store.table(b"n", int, bytes, sets_once=True)  # by number
        self._vouched: Callable[[PeerRecord], PeerRecord | None] = lambda record: None

    def verify_with(self, vouched: Callable[[PeerRecord], PeerRecord | None]) -> None:
        """`vouched` returns a record as it is valid under the present authority, or None."""
        self._vouched = lru_cache(VERIFIED_MAX)(vouched)

    def recover(self, records: list[Record]) -> None:
        """Load the forgotten members among the journal's next `records`.  Raises ConfigError."""
        for record in records:
            if record.kind != KIND:
                continue
            try:
                self.add(decode_record(record.data))
            except ValueError as error:
                raise ConfigError(f"a record of a forgotten member is none: {error}") from None

    def add(self, record: PeerRecord) -> Record:
        """Store a checked record.  Returns the record for the journal."""
        earlier = self._records.get(record.agent)
        if not record.left and (earlier is None or earlier.left):
            self._to_visit[len(self._to_visit)] = record.agent
        self._records[record.agent] = record
        return Record(KIND, msgspec.msgpack.encode(record))

    def get(self, agent: AgentId) -> PeerRecord | None:
        record = self._records.get(agent)
        return None if record is None else self._vouched(record)

    def draw(self, random: RandomSource) -> PeerRecord | None:
        """A member to visit.  None if there is none, or if the drawn one has left since."""
        if not self._to_visit:
            return None
        record = self.get(self._to_visit[int(random.random() * len(self._to_visit))])
        return None if record is None or record.left else record


class Authors:
    """The agents whose commits a node accepts: the `present` members, and the `former` ones."""

    def __init__(self, present: set[AgentId], store: Store) -> None:
        self.present = present
        self.former = FormerMembers(store)

    def __contains__(self, agent: object) -> bool:
        return agent in self.present or (isinstance(agent, bytes) and self.former.get(agent) is not None)
