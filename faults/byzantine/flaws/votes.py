"""Votes that each break one rule.  An author that counts one makes an invalid certificate."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from msgspec.structs import replace

from faults.byzantine.attacker import Attacker, Strategy
from faults.byzantine.flaws.commits import OTHER_DOMAIN, OTHER_NETWORK
from faults.byzantine.flaws.volley import flipped
from faults.byzantine.votes import proposed_commits
from knhk_mesh.effects import Effect, Instant, Send
from knhk_mesh.formats.certificates import Roster, Vote, statement_of
from knhk_mesh.formats.commits import Commit
from knhk_mesh.formats.frames import VOTES_MAX, Propose, Votes
from knhk_mesh.identity import AgentId

LATE_TURNS = 3
"""So many of a peer's proposals get a late vote.  Each may cost score, and the volley must still be heard."""


class ForgedVotes(Strategy):
    """Answers the proposals of each peer in turns: a valid vote, some late votes with a wrong signature, and a volley.

    The valid vote and the volley do not wait for the disk.  So they reach the author before the votes that complete its
    certificate.  A late vote takes the place of the wrapped node's vote, and may arrive between two valid ones.
    """

    def __init__(self, attacker: Attacker) -> None:
        super().__init__(attacker)
        self._turns: Counter[AgentId] = Counter()
        self._valid: dict[AgentId, Vote] = {}  # the last valid vote for each peer
        self._answered: dict[AgentId, bytes] = {}  # the statement for the last proposal of each peer
        self._late: dict[AgentId, bytes] = {}  # the statement for which each peer gets a late vote

    def hears(self, now: Instant, peer: AgentId, frame: bytes) -> tuple[bool, list[Effect]]:
        attacker = self.attacker
        roster = attacker.node.config.roster
        message = attacker.decoded(frame)
        if roster is None or not isinstance(message, Propose):
            return True, []
        commits = list(proposed_commits(attacker, message))
        votes = self._answer(roster, peer, commits[-1]) if commits else []
        if not votes:
            return True, []
        attacker.lies += 1
        return True, [attacker.frame(peer, Votes, votes)]

    def _answer(self, roster: Roster, peer: AgentId, commit: Commit) -> list[Vote]:
        statement = statement_of(roster.network, roster.epoch, commit)
        if self._answered.get(peer) == statement:
            return []
        self._answered[peer] = statement
        turn = self._turns[peer] % (LATE_TURNS + 2)
        self._turns[peer] += 1
        if turn == 0:
            self._valid[peer] = self._vote(statement)
            return [self._valid[peer]] * min(roster.quorum_size, VOTES_MAX)  # they must count as one
        if turn <= LATE_TURNS:
            self._late[peer] = statement
            return []
        return [*self._flawed(roster, commit, self._valid[peer])] * 2

    def sends(self, now: Instant, effect: Send) -> list[Effect]:
        """Spoil the signature of the wrapped node's vote, if a late vote is due."""
        statement = self._late.get(effect.peer)
        if statement is None or statement not in effect.frame:
            return [effect]
        if not isinstance(self.attacker.decoded(effect.frame), Votes):
            return [effect]
        del self._late[effect.peer]
        self.attacker.lies += 1
        return [self.attacker.frame(effect.peer, Votes, [Vote(statement, flipped(self._vote(statement).signature))])]

    def _vote(self, statement: bytes) -> Vote:
        return Vote(statement, self.attacker.signer.sign(statement))

    def _flawed(self, roster: Roster, commit: Commit, earlier: Vote) -> Iterator[Vote]:
        network, epoch = roster.network, roster.epoch
        statement = statement_of(network, epoch, commit)
        yield Vote(statement, flipped(self._vote(statement).signature))
        yield Vote(statement, b"")
        yield Vote(statement, earlier.signature)
        yield Vote(statement, self.attacker.stranger().sign(statement))
        yield self._vote(statement[:-1])
        yield self._vote(OTHER_DOMAIN + statement[len(OTHER_DOMAIN) :])
        yield self._vote(statement_of(OTHER_NETWORK, epoch, commit))
        yield self._vote(statement_of(network, epoch + 1, commit))
        if epoch:
            yield self._vote(statement_of(network, epoch - 1, commit))
        misplaced = (
            replace(commit, seq=commit.seq + 1),
            replace(commit, incarnation=bytes(len(commit.incarnation))),
            replace(commit, author=self.attacker.signer.agent_id),
            replace(commit, id=self.attacker.noise(len(commit.id))),
        )
        for other in misplaced:
            yield self._vote(statement_of(network, epoch, other))
