"""Certificates that each break one rule.  They are made from real votes, so that no other check refuses them."""

from __future__ import annotations

from collections.abc import Iterator

from faults.byzantine.attacker import Attacker, Chain
from faults.byzantine.flaws.volley import Volleys, flipped, share_of
from faults.byzantine.votes import DoublePropose, Proposal
from knhk_mesh.effects import Effect, Instant
from knhk_mesh.formats.certificates import Certificate, Roster
from knhk_mesh.formats.commits import ID_BYTES
from knhk_mesh.formats.frames import CERTIFICATES_MAX, Certificates, Propose
from knhk_mesh.identity import AGENT_ID_BYTES

FLAWS_A_FRAME = (CERTIFICATES_MAX - 1) // 2


class BadCertificates(Volleys, DoublePropose):
    """Gets votes for two valid commits.  Sends the certificate of the first, and flawed ones of the second.

    No peer gets the valid certificate of the second commit, because it would then ignore all others.
    """

    def __init__(self, attacker: Attacker) -> None:
        super().__init__(attacker)
        self._proposals: list[Proposal] = []

    def volley(self, now: Instant) -> list[Effect]:
        attacker = self.attacker
        roster = attacker.node.config.roster
        if roster is None:
            return []
        chain = Chain(attacker)
        commits = [chain.extend(now), chain.extend(now)]
        attacker.tell(*commits)
        self._proposals = [self._vote(roster, commit) for commit in commits]
        return [attacker.frame(peer, Propose, [commit.wire for commit in commits]) for peer in attacker.peers]

    def _counted(self, roster: Roster, proposed: Proposal) -> list[Effect]:
        """Send the certificates when both commits have the votes of a quorum."""
        if not self._proposals or any(len(proposal.votes) < roster.quorum_size for proposal in self._proposals):
            return []
        shown, kept = (_certificate(proposal, roster) for proposal in self._proposals)
        self._proposals = []
        attacker = self.attacker
        flawed = list(self._flawed(kept, shown))
        return [
            attacker.frame(peer, Certificates, [shown, *share_of(flawed, place, FLAWS_A_FRAME) * 2])
            for place, peer in enumerate(attacker.peers)
        ]

    def _flawed(self, valid: Certificate, shown: Certificate) -> Iterator[Certificate]:
        statement, votes = valid.statement, valid.votes
        yield Certificate(statement, votes[:-1])
        yield Certificate(statement, ())
        yield Certificate(statement, (votes[0], *votes[:-1]))  # one voter twice, side by side
        yield Certificate(statement, (*votes[:-1], votes[0]))  # and apart
        stranger = self.attacker.stranger()
        strange_vote = (stranger.agent_id, stranger.sign(statement))
        yield Certificate(statement, tuple(sorted((*votes[:-1], strange_vote))))
        yield Certificate(statement, (*votes, (b"\xff" * AGENT_ID_BYTES, votes[0][1])))  # a quorum, and a false vote
        for place in (0, len(votes) // 2, len(votes) - 1):
            voter, signature = votes[place]
            yield Certificate(statement, (*votes[:place], (voter, flipped(signature)), *votes[place + 1 :]))
        yield Certificate(statement, tuple((voter, votes[0][1]) for voter, _ in votes))  # one signature for all voters
        # The peer has just verified the votes of `shown`: for another slot, and for another commit of their own slot.
        yield Certificate(statement, shown.votes)
        yield Certificate(shown.statement[:-ID_BYTES] + statement[-ID_BYTES:], shown.votes)
        yield Certificate(statement[:-1], votes)


def _certificate(proposal: Proposal, roster: Roster) -> Certificate:
    return Certificate(proposal.statement, tuple(sorted(proposal.votes.items()))[: roster.quorum_size])
