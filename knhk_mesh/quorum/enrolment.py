"""Enrolment: prevents a member that has lost its disk from voting.

Such a member does not know its former votes, so it might vote for a second commit of a slot.  It cannot distinguish a
lost disk from a first start, but the others can.  Each member *enrols* the first incarnation that it hears of every
other member, and reports it in echoes.  A member may vote when q members, including itself, have enrolled its present
incarnation.

Why this is safe: assume that q members had enrolled incarnation i, and the member comes back with a new disk as j.  To
vote, it needs q members that enrolled j.  Two sets of q share more than f members.  At most f are Byzantine or lost
their disks, including this one.  So one shared member is correct and kept its disk, and it has enrolled only i.  So j
never votes in this epoch (docs/specification/byzantine.md).  A Byzantine node can refuse to enrol a member, but f of
them leave q others.
"""

from __future__ import annotations

from knhk_mesh.effects import Event, Record
from knhk_mesh.errors import ConfigError
from knhk_mesh.formats.commits import INCARNATION_BYTES
from knhk_mesh.identity import AGENT_ID_BYTES, AgentId

EPOCH_BYTES = 8


def read_enrolment(data: bytes) -> tuple[int, AgentId, bytes]:
    """The epoch, the member and its incarnation in an "enrolled" record.  Raises ConfigError for a wrong length."""
    if len(data) != EPOCH_BYTES + AGENT_ID_BYTES + INCARNATION_BYTES:
        raise ConfigError("a record of an enrolment has another length")
    member_ends = EPOCH_BYTES + AGENT_ID_BYTES
    return int.from_bytes(data[:EPOCH_BYTES], "big"), data[EPOCH_BYTES:member_ends], data[member_ends:]


class Enrolment:
    """Prevents this node from voting after it has lost its disk, because it could vote twice for one slot.

    With an empty disk, a node chooses a new random incarnation.  Each member enrols (stores) the first incarnation that
    it hears of every other member.  A node may vote when a quorum has enrolled its present incarnation.
    """

    def __init__(self, *, epoch: int, members: int, quorum_size: int) -> None:
        self._epoch = epoch.to_bytes(EPOCH_BYTES, "big")
        self._members = members
        self._quorum_size = quorum_size
        self._enrolled: dict[AgentId, bytes] = {}
        self._confirmed: dict[AgentId, None] = {}
        self._denied: dict[AgentId, None] = {}

    def recover(self, data: bytes) -> None:
        """Load an "enrolled" record: which incarnation of another member this node has enrolled.

        Other epochs are ignored.  Raises ConfigError for a wrong length.
        """
        _, member, incarnation = read_enrolment(data)
        if data.startswith(self._epoch):
            self._enrolled.setdefault(member, incarnation)

    def heard(self, peer: AgentId, incarnation: bytes) -> tuple[bytes, list[Record]]:
        """Enrol the incarnation that `peer` reports, unless this node has already enrolled one for it.

        Returns the enrolled incarnation, and the journal record if it is new.
        """
        known = self._enrolled.get(peer)
        if known is not None:
            return known, []
        self._enrolled[peer] = incarnation
        return incarnation, [Record("enrolled", self._epoch + peer + incarnation)]

    def told(self, peer: AgentId, enrolled: bytes, own: bytes) -> list[Event]:
        """Store which incarnation of this node `peer` has enrolled.  `own` is the present one.

        Returns an event if this node may vote from now on, or can no longer vote in this epoch.
        """
        before, out = self.may_vote, self.abstains
        if enrolled:  # the last answer of a peer counts
            yes, no = (self._confirmed, self._denied) if enrolled == own else (self._denied, self._confirmed)
            yes[peer] = None
            no.pop(peer, None)
        if self.may_vote and not before:
            return [Event("enrolled", {"confirmed": len(self._confirmed)})]
        if self.abstains and not out:
            return [Event("abstains", {"denied": len(self._denied)})]
        return []

    @property
    def may_vote(self) -> bool:
        """Whether this node may vote: a quorum, including this node, has enrolled its present incarnation."""
        return 1 + len(self._confirmed) >= self._quorum_size

    @property
    def abstains(self) -> bool:
        """Whether so many members have enrolled another incarnation of this node that it cannot vote in this epoch."""
        return self._members - len(self._denied) < self._quorum_size
