"""Compares the lists of voters, where each node signs its own roster.

An authority signs one roster for all members.  With a shared secret, each node is its own authority, and two nodes may
have been given different lists.  Their quorums then need not overlap, so a quorum read could miss a stable write.
So each voter's hello carries a tag of its list, and a peer with another tag *differs*.

    * Proposals, votes and certificates of a differing peer are ignored.
    * A node refuses stable writes and quorum reads while more than f live peers differ, or while it has no quorum
      without them.  So f wrong or Byzantine nodes do not stop the others.

Why two groups that hear each other never both serve: a group that serves has at least q members, which is more than its
f, and at most f nodes differ from it.  So it is larger than each other group.

Groups that never hear each other cannot know it.  A node without voters sends no tag, and differs from no node.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from hashlib import blake2b

from knhk_mesh.effects import Event, Record
from knhk_mesh.errors import RosterRefused, VotersDiffer
from knhk_mesh.formats.certificates import Roster
from knhk_mesh.identity import AgentId
from knhk_mesh.quorum.epoch_change import FIRST_EPOCH
from knhk_mesh.requests import Refusal

COUNT_BYTES = 2
HASH_BYTES = 14
HEARD_KIND = "voters"
HEARD_MAX = 16


def tag_of(roster: Roster) -> bytes:
    """The number of voters, for messages, and a hash of their ids."""
    hashed = blake2b(b"".join(roster.members), digest_size=HASH_BYTES, person=b"knhk.voters").digest()
    return len(roster.members).to_bytes(COUNT_BYTES, "big") + hashed


class VoterLists:
    """Which peers have other voters than those of `roster`."""

    def __init__(self, roster: Roster) -> None:
        self.tag = tag_of(roster)
        self.has_heard_a_peer = False
        self._roster = roster
        self._differing: dict[AgentId, int] = {}  # peer -> the number of its voters

    def differs(self, peer: AgentId) -> bool:
        return peer in self._differing

    def heard(self, peer: AgentId, tag: bytes) -> list[Event]:
        """Take the tag in a hello of `peer`.  Returns an event if the peer differs from now on."""
        self.has_heard_a_peer = True
        if tag in (b"", self.tag):
            self._differing.pop(peer, None)
            return []
        is_news = peer not in self._differing
        self._differing[peer] = int.from_bytes(tag[:COUNT_BYTES], "big")
        return [Event("voters-differ", {"agent": peer.hex(), "reason": self._reason(peer)})] if is_news else []

    def forget_peer(self, peer: AgentId) -> None:
        self._differing.pop(peer, None)

    def refusal(self, live: Collection[AgentId], reachable: int) -> Refusal | None:
        """Why this node serves no stable write or quorum read now, or None.  It reaches `reachable` of its voters."""
        differing = [peer for peer in self._differing if peer in live]
        if not differing:
            return None
        agreeing = reachable - sum(peer in self._roster.members for peer in differing)
        if len(differing) <= self._roster.faulty and agreeing >= self._roster.quorum_size:
            return None
        return Refusal(self._reason(differing[0]), VotersDiffer)

    def _reason(self, peer: AgentId) -> str:
        lengths = f"its list has {self._differing[peer]}, and this node's has {len(self._roster.members)}"
        return f"node {peer.hex()[:8]} has other voters ({lengths}); give each voter the same list"


class HeardLists:
    """The lists of voters that a node has heard of while it had no voters itself.

    If such nodes later start as voters of a first epoch, they could be a quorum that lacks the mesh's stable writes.
    """

    def __init__(self, records: Iterable[Record]) -> None:
        self._tags = {record.data for record in records if record.kind == HEARD_KIND}

    def heard(self, tag: bytes) -> list[Record]:
        """Take the tag in a hello.  Returns a record for a new one."""
        if len(tag) != COUNT_BYTES + HASH_BYTES or tag in self._tags or len(self._tags) >= HEARD_MAX:
            return []
        self._tags.add(tag)
        return [Record(HEARD_KIND, tag)]

    def check(self, roster: Roster) -> None:
        """Raise RosterRefused if `roster` claims to be the first of a mesh that has had others."""
        if roster.epoch <= FIRST_EPOCH and self._tags and tag_of(roster) not in self._tags:
            raise RosterRefused(
                "voters: differ from those that this node has met in its mesh; "
                "to change the voters, restart each with the new list and the next epoch"
            )
