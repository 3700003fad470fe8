"""Strategies that misuse votes and certificates.

    double-vote        votes for every proposed commit, even for several commits of one slot, and whether or not it has
                       the commit. Sometimes it also votes for the same commit in the next slot, where it is not.
    bad-vote           answers some proposals at once with a vote that must not count: its signature has a wrong bit,
                       is a stranger's, or is for another commit. Or the vote is for another epoch.
    double-propose     proposes two commits for one slot, one to each half of the peers first. It votes for both, and
                       sends both certificates to all peers if it gets them. It also sends invalid certificates: with
                       one voter several times, or with too few voters. With at most f Byzantine nodes it cannot get two
                       valid certificates. With f + 1 nodes that double-vote it can.
    late-propose       proposes one commit a slot while it is in force for the first time. When it is in force again, it
                       proposes a second commit for those slots. Voters may have forgotten the first.
    short-certificate  makes no fork, so that peers keep listening. It proposes its commits to one member too few, and
                       sends certificates with one vote too few, or with the vote of a key that is no member's.
    hollow-propose     proposes commits with dependencies that do not exist. No correct node can vote for them.

A strategy that proposes reports each vote that it receives to the harness (`voted`).  A vote that ends up in no
certificate has no other evidence.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from faults.byzantine.attacker import Attacker, Chain, Strategy
from knhk_mesh.effects import Effect, Event, Instant
from knhk_mesh.errors import BadCertificate, BadCommit
from knhk_mesh.formats.certificates import Certificate, Roster, Vote, check_vote, statement_of
from knhk_mesh.formats.commits import Commit, Slot, open_commit
from knhk_mesh.formats.frames import VOTES_MAX, Certificates, Propose, Votes
from knhk_mesh.identity import AgentId

OPEN_MAX = 64
REMEMBERED_MAX = 4096
HOLLOW = 32
SHOWN_SHARE = 0.2
"""The share of its incomplete certificates that `ShortCertificate` sends.  A node that sends many is soon ignored."""
ELSEWHERE_SHARE = 0.05
"""The share of votes to which `DoubleVote` adds one for a wrong slot.  A node that sends many is soon ignored."""
BAD_VOTE_SHARE = 0.25
"""The share of proposed commits for which `BadVote` sends a wrong vote."""


class _Voter(Strategy):
    """A strategy that answers proposals with votes of its own."""

    hides_proposals = False
    """Whether the wrapped node does not see the proposal, and so gives no vote."""

    def hears(self, now: Instant, peer: AgentId, frame: bytes) -> tuple[bool, list[Effect]]:
        roster = self.attacker.node.config.roster
        message = self.attacker.decoded(frame)
        if roster is None or not isinstance(message, Propose):
            return True, []
        votes = self._answer(roster, proposed_commits(self.attacker, message))
        return not self.hides_proposals, _vote_frames(self.attacker, peer, votes)

    def _answer(self, roster: Roster, commits: Iterator[Commit]) -> list[Vote]:
        raise NotImplementedError


class DoubleVote(_Voter):
    """Votes for every commit that is proposed, even for several commits of one slot (place in a chain)."""

    hides_proposals = True

    def __init__(self, attacker: Attacker) -> None:
        super().__init__(attacker)
        self._given: dict[Slot, bytes] = {}

    def _answer(self, roster: Roster, commits: Iterator[Commit]) -> list[Vote]:
        return [vote for commit in commits for vote in self._votes(roster, commit)]

    def _votes(self, roster: Roster, commit: Commit) -> list[Vote]:
        """The vote for `commit`, and sometimes another vote that names the next slot instead of the commit's own.

        `lies` counts the votes with a wrong slot, and the votes for a second commit of a slot.
        """
        attacker = self.attacker
        commits = [commit]
        if attacker.random.random() < ELSEWHERE_SHARE:
            commits.insert(0, msgspec.structs.replace(commit, seq=commit.seq + 1))
        if len(self._given) < REMEMBERED_MAX:
            self._given.setdefault(commit.slot, commit.id)
        attacker.lies += len(commits) > 1 or self._given.get(commit.slot, commit.id) != commit.id
        statements = [statement_of(roster.network, roster.epoch, one) for one in commits]
        return [Vote(one, attacker.signer.sign(one)) for one in statements]


class BadVote(_Voter):
    """Sends votes that no author may count.

    They do not wait for the disk, so they usually reach the author before the votes that complete its certificate.
    """

    def _answer(self, roster: Roster, commits: Iterator[Commit]) -> list[Vote]:
        """Answer some proposed commits with a wrong vote.  The wrapped node sees the proposal, and votes later."""
        attacker = self.attacker
        chosen = [commit for commit in commits if attacker.random.random() < BAD_VOTE_SHARE]
        votes = [self._wrong_vote(roster, commit) for commit in chosen]
        attacker.lies += len(votes)
        return votes

    def _wrong_vote(self, roster: Roster, commit: Commit) -> Vote:
        signer, random = self.attacker.signer, self.attacker.random
        statement = statement_of(roster.network, roster.epoch, commit)
        flaw = random.getrandbits(2)
        if flaw == 0:
            signature = bytearray(signer.sign(statement))
            signature[int(random.random() * len(signature))] ^= 1
            return Vote(statement, bytes(signature))
        if flaw == 1:
            return Vote(statement, self.attacker.stranger().sign(statement))
        if flaw == 2:
            other_commit = msgspec.structs.replace(commit, id=commit.prev)
            return Vote(statement, signer.sign(statement_of(roster.network, roster.epoch, other_commit)))
        of_next_epoch = statement_of(roster.network, roster.epoch + 1, commit)
        return Vote(of_next_epoch, signer.sign(of_next_epoch))


class HollowPropose(Strategy):
    """Proposes commits whose dependencies do not exist, so no correct node can vote for them."""

    def round(self, now: Instant) -> list[Effect]:
        """Propose HOLLOW commits to every peer.  Each is the first commit of a new chain."""
        attacker = self.attacker
        pasts = [attacker.random.getrandbits(256).to_bytes(32, "big") for _ in range(HOLLOW)]
        wires = [Chain(attacker).next(now, deps=[past]).wire for past in pasts]
        attacker.lies += 1
        return [attacker.frame(peer, Propose, wires) for peer in attacker.peers]


class Proposal(msgspec.Struct):
    """A proposed commit and the votes for it.  `shown` is true once its certificate was sent."""

    statement: bytes
    votes: dict[AgentId, bytes]
    shown: bool = False


class DoublePropose(Strategy):
    """Proposes two commits for one slot (place in its chain), and tries to get certificates for both."""

    def __init__(self, attacker: Attacker) -> None:
        super().__init__(attacker)
        self._chain = Chain(attacker)
        self._open: dict[bytes, Proposal] = {}
        self._pair: tuple[Commit, Commit] | None = None

    def round(self, now: Instant) -> list[Effect]:
        """Every second round, propose two new commits for one slot, and send an invalid certificate.

        In the rounds between, propose the same two commits again.
        """
        attacker = self.attacker
        roster = attacker.node.config.roster
        if roster is None:
            return []
        if self._pair is not None:
            one, other = self._pair
            self._pair = None
            return [attacker.frame(peer, Propose, [other.wire, one.wire]) for peer in attacker.peers]
        one, other = self._chain.next(now, deps=[]), self._chain.next(now, deps=[])
        self._pair = (one, other)
        self._chain.advance(one)
        attacker.tell(one, other)
        attacker.lies += 1
        for commit in self._pair:
            self._vote(roster, commit)
        left, right = attacker.peers[::2], attacker.peers[1::2]
        first = [attacker.frame(peer, Propose, [one.wire, other.wire]) for peer in left]
        second = [attacker.frame(peer, Propose, [other.wire, one.wire]) for peer in right]
        return [*self._bogus(one), *first, *second]

    def _vote(self, roster: Roster, commit: Commit) -> Proposal:
        """Vote for the commit, and start to collect the votes of others."""
        statement = statement_of(roster.network, roster.epoch, commit)
        own = {self.attacker.signer.agent_id: self.attacker.signer.sign(statement)}
        proposal = self._open[commit.id] = Proposal(statement, own)
        while len(self._open) > OPEN_MAX:
            del self._open[next(iter(self._open))]
        return proposal

    def _bogus(self, commit: Commit) -> list[Effect]:
        """A frame to a random peer with an invalid certificate: too few voters, or the same voter several times."""
        attacker = self.attacker
        roster = attacker.node.config.roster
        assert roster is not None
        statement = statement_of(roster.network, roster.epoch, commit)
        own = (attacker.signer.agent_id, attacker.signer.sign(statement))
        count = roster.quorum_size if attacker.random.random() < 0.5 else 1
        return [
            attacker.frame(peer, Certificates, [Certificate(statement, (own,) * count)]) for peer in attacker.some(1)
        ]

    def hears(self, now: Instant, peer: AgentId, frame: bytes) -> tuple[bool, list[Effect]]:
        """Collect the votes.  Send each certificate that is complete."""
        attacker = self.attacker
        roster = attacker.node.config.roster
        message = attacker.decoded(frame)
        if roster is None or not isinstance(message, Votes):
            return True, []
        found: list[Effect] = []
        for vote in message.votes:
            try:
                statement = check_vote(roster, peer, vote)
            except BadCertificate:
                continue
            proposed = self._open.get(statement.id)
            if proposed is None:
                continue
            proposed.votes[peer] = vote.signature
            told = {"statement": vote.statement.hex(), "voter": peer.hex(), "signature": vote.signature.hex()}
            attacker.told.append(Event("voted", told))
            found += self._counted(roster, proposed)
        return True, found

    def _counted(self, roster: Roster, proposed: Proposal) -> list[Effect]:
        """Called after each new vote.  Returns the frames with the certificate when the votes first reach a quorum."""
        if len(proposed.votes) < roster.quorum_size or proposed.shown:
            return []
        proposed.shown = True
        return self._show(Certificate(proposed.statement, tuple(sorted(proposed.votes.items()))))

    def _show(self, certificate: Certificate) -> list[Effect]:
        attacker = self.attacker
        votes = [[voter.hex(), signature.hex()] for voter, signature in certificate.votes]
        data = {"id": certificate.statement[-32:].hex(), "statement": certificate.statement.hex(), "votes": votes}
        attacker.told.append(Event("certified", data))
        return [attacker.frame(peer, Certificates, [certificate]) for peer in attacker.peers]


class ShortCertificate(DoublePropose):
    """Sends certificates with one valid vote too few."""

    def round(self, now: Instant) -> list[Effect]:
        """Propose a valid commit to so few peers that the certificate lacks one vote."""
        attacker = self.attacker
        roster = attacker.node.config.roster
        if roster is None:
            return []
        commit = self._chain.next(now)
        self._chain.advance(commit)
        attacker.tell(commit)
        self._vote(roster, commit)
        return [attacker.frame(peer, Propose, [commit.wire]) for peer in attacker.some(roster.quorum_size - 2)]

    def _counted(self, roster: Roster, proposed: Proposal) -> list[Effect]:
        """Called after each new vote.  If the certificate lacks only one vote, sometimes send it to one peer.

        Half of the time, the vote of an unknown key is added.
        """
        attacker = self.attacker
        if len(proposed.votes) != roster.quorum_size - 1 or attacker.random.random() >= SHOWN_SHARE:
            return []
        votes = dict(proposed.votes)
        if attacker.random.random() < 0.5:
            stranger = attacker.stranger()
            votes[stranger.agent_id] = stranger.sign(proposed.statement)
        attacker.lies += 1
        bogus = Certificate(proposed.statement, tuple(sorted(votes.items())))
        return [attacker.frame(peer, Certificates, [bogus]) for peer in attacker.some(1)]


class LatePropose(DoublePropose):
    """Proposes commits, and second commits for the same slots only when the strategy is in force again.

    Voters may have forgotten their first votes by then.
    """

    def __init__(self, attacker: Attacker) -> None:
        super().__init__(attacker)
        self._windows = 0
        self._twins: list[Commit] = []

    def begins(self) -> None:
        """Count how often the strategy was put in force."""
        self._windows += 1

    def round(self, now: Instant) -> list[Effect]:
        """While in force for the first time, propose one new commit a round, to as many peers as a certificate needs.

        After that, propose one of the second commits a round, to all peers.
        """
        attacker = self.attacker
        roster = attacker.node.config.roster
        if roster is None:
            return []
        if self._windows == 1 and len(self._twins) < OPEN_MAX // 2:
            one, twin = self._chain.next(now, deps=[]), self._chain.next(now, deps=[])
            self._chain.advance(one)
            self._twins.append(twin)
            attacker.tell(one, twin)
            self._vote(roster, one)
            attacker.lies += 1
            return [attacker.frame(peer, Propose, [one.wire]) for peer in attacker.peers[: roster.quorum_size - 1]]
        if self._windows == 1 or not self._twins:
            return []
        twin = self._twins.pop(0)
        self._vote(roster, twin)
        attacker.lies += 1
        return [attacker.frame(peer, Propose, [twin.wire]) for peer in attacker.peers]


def proposed_commits(attacker: Attacker, proposal: Propose) -> Iterator[Commit]:
    """The valid commits of a proposal."""
    for wire in proposal.commits:
        try:
            yield open_commit(attacker.network, wire)
        except BadCommit:
            continue


def _vote_frames(attacker: Attacker, peer: AgentId, votes: list[Vote]) -> list[Effect]:
    parts = [votes[at : at + VOTES_MAX] for at in range(0, len(votes), VOTES_MAX)]
    return [attacker.frame(peer, Votes, part) for part in parts]
