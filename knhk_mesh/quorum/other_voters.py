"""Which of the other voters vote, by their own word.

A voter can answer probes and still cast no vote, for example because it has lost its journal.  The partition detector
does not see that.  So each echo has the standing of its sender.  With more than f such voters no write can become
stable, and the node says so at once.  A Byzantine voter gains nothing by a lie: it could as well keep its votes back.
"""

from __future__ import annotations

from knhk_mesh.effects import Event
from knhk_mesh.formats.certificates import Roster
from knhk_mesh.formats.frames import Standing
from knhk_mesh.identity import AgentId
from knhk_mesh.quorum.roster_history import roster_tag


def lost_journal(epoch: int) -> str:
    """Why a voter abstains, and what helps.  The words continue a sentence that begins with the voter."""
    return f"has lost its journal, and does not vote; to fix this, restart all voters with epoch {epoch + 1}"


class OtherVoters:
    """What the other members of `roster` last said of themselves."""

    def __init__(self, roster: Roster) -> None:
        self._epoch = roster.epoch
        self._tag = roster_tag(roster)
        self._standings: dict[AgentId, Standing | None] = {}
        self._reported: dict[AgentId, str] = {}
        self.not_voting: dict[AgentId, str] = {}
        """The voters that will not vote until an operator acts, each with the reason."""

    def heard(self, peer: AgentId, standing: Standing | None) -> list[Event]:
        """Take the standing in an echo of `peer`.  Returns an event if the peer has a new reason not to vote."""
        self._standings[peer] = standing
        reason = self._reason(standing)
        if reason is None:
            self.not_voting.pop(peer, None)
            return []
        self.not_voting[peer] = reason
        if self._reported.get(peer) == reason:
            return []
        self._reported[peer] = reason
        return [Event("does-not-vote", {"agent": peer.hex(), "reason": reason})]

    def votes(self, peer: AgentId) -> bool:
        standing = self._standings.get(peer)
        return standing is not None and standing.roster == self._tag and standing.voting == "votes"

    def has_other_roster(self, peer: AgentId) -> bool:
        standing = self._standings.get(peer)
        return standing is not None and standing.roster != self._tag

    def _reason(self, standing: Standing | None) -> str | None:
        if standing is None or standing.roster != self._tag:
            return f"does not vote with this node, because it lacks this node's list of voters or epoch {self._epoch}"
        if standing.voting == "abstains":
            return lost_journal(self._epoch)
        return None
