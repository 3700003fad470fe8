"""The peer table: the newest valid record of each member, this node's included.

A record replaces only an older record of the same member, so replayed gossip changes nothing.  The record of a member
that has left stays as a tombstone.  The tombstone refuses older records, and shows that the member's commits are valid.
So does the record of a member of a former authority, which has a retirement in place of its admission.

Nodes compare and exchange only the *shared* records, those of members that were heard lately (`absence`).
"""

from __future__ import annotations

from hashlib import blake2b

from knhk_mesh.admission import Admission
from knhk_mesh.formats.commits import Verify
from knhk_mesh.formats.frames import TABLE_DIGEST_BYTES
from knhk_mesh.formats.peer_records import FINGERPRINT_BYTES, PeerRecord
from knhk_mesh.identity import AgentId
from knhk_mesh.security.quotas import TokenBucket

MEMBERS_MAX = 4096
"""The fingerprints of a full table fit into the smallest frame."""
VERSIONS_A_SECOND, VERSIONS_BURST = 1, 16
"""How fast one member's record may change.  Each version costs every node a journal record."""


class PeerTable:
    """The records of the members that the authority of `admission` has admitted."""

    def __init__(self, admission: Admission, verify: Verify) -> None:
        self.records: dict[AgentId, PeerRecord] = {}
        self.verified = 0
        self._admission = admission
        self._verify = verify
        self._fingerprints: dict[AgentId, bytes] = {}
        self._quotas: dict[AgentId, TokenBucket] = {}
        self._digest: bytes | None = None
        self._retirements: dict[AgentId, bytes] = {}  # those that `defect` has verified

    def is_retired(self, agent: AgentId) -> bool:
        """Whether the table's record of `agent` has a retirement, and no admission."""
        record = self.records.get(agent)
        return record is not None and record.admission == self._retirements.get(agent)

    def is_new(self, record: PeerRecord) -> bool:
        """Whether `record` is newer than the table's.  The signature breaks ties, so all nodes keep the same record."""
        known = self.records.get(record.agent)
        if known is None:
            return True
        if record.signature == known.signature and self.is_retired(record.agent):
            return record.admission != known.admission  # an admission outranks a retirement
        return (record.version, record.signature) > (known.version, known.signature)

    def defect(self, record: PeerRecord) -> str | None:
        """Why every node refuses `record`: "unadmitted" or "forged".  None if the record is valid."""
        self.verified += 1
        if not self._is_vouched_for(record):
            return "unadmitted"
        self.verified += 1
        if not self._verify(record.agent, record.statement(self._admission.network), record.signature):
            return "forged"
        return None

    def _is_vouched_for(self, record: PeerRecord) -> bool:
        if self._admission.admits(record.agent, record.admission, self._verify):
            return True
        self.verified += 1
        if not self._admission.retires(record.agent, record.admission, self._verify):
            return False
        self._retirements[record.agent] = record.admission
        return True

    @property
    def crowding(self) -> int:
        """How many records the table has beyond nine tenths of its limit."""
        return max(0, len(self.records) - MEMBERS_MAX * 9 // 10)

    def has_room(self, now: int, agent: AgentId) -> bool:
        """Whether the limits allow another record of `agent` now.  A true answer uses the agent's quota."""
        if agent not in self.records:
            return len(self.records) < MEMBERS_MAX
        quota = self._quotas.setdefault(agent, TokenBucket(rate=VERSIONS_A_SECOND, burst=VERSIONS_BURST, now=now))
        return quota.take(now)

    def put(self, record: PeerRecord) -> None:
        """Store a record that the caller has checked."""
        self.records[record.agent] = record
        self._fingerprints[record.agent] = record.fingerprint()
        self._digest = None

    def is_shared(self, agent: AgentId) -> bool:
        return agent in self._fingerprints

    def set_shared(self, agent: AgentId, shared: bool) -> None:
        """`put` makes a record shared."""
        if shared == self.is_shared(agent):
            return
        if shared:
            self.put(self.records[agent])
        else:
            del self._fingerprints[agent]
            self._digest = None

    def remove(self, agent: AgentId) -> None:
        """Drop all that the table has about `agent`, if anything."""
        self.set_shared(agent, False)
        for by_agent in (self.records, self._quotas, self._retirements):
            by_agent.pop(agent, None)

    def fingerprints(self) -> bytes:
        """The fingerprints of the shared records, sorted and joined."""
        return b"".join(sorted(self._fingerprints.values()))

    def digest(self) -> bytes:
        """A hash that is equal for equal tables."""
        if self._digest is None:
            self._digest = blake2b(self.fingerprints(), digest_size=TABLE_DIGEST_BYTES, person=b"knhk.peers").digest()
        return self._digest

    def missing_from(self, fingerprints: bytes) -> list[PeerRecord]:
        """The shared records that a table with these fingerprints does not have."""
        held = {fingerprints[at : at + FINGERPRINT_BYTES] for at in range(0, len(fingerprints), FINGERPRINT_BYTES)}
        return [self.records[agent] for agent, fingerprint in self._fingerprints.items() if fingerprint not in held]
