"""Forks that try the rules for forks, and the rule that a member votes once for a slot."""

from __future__ import annotations

from faults.byzantine.attacker import Chain
from faults.byzantine.flaws.commits import slander_of
from faults.byzantine.flaws.volley import Volleys
from faults.byzantine.votes import DoublePropose
from knhk_mesh.effects import Effect, Instant
from knhk_mesh.formats.commits import Commit, WireCommit
from knhk_mesh.formats.frames import Delta, Propose
from knhk_mesh.identity import AgentId

BRANCHES = 3
"""With three commits for one slot, each voter must refuse twice."""


class ThreeBranches(Volleys, DoublePropose):
    """Proposes three commits for one slot to all peers at once, each peer with another of them first.

    A peer accepts its first branch, votes for it, and proves the fork.  Its fence makes the other peers accept that
    branch, too, so each of them could vote again.  A last commit depends on all branches.  A peer can take it in only
    after the proof, and so must neither accept it nor vote for it.
    """

    def volley(self, now: Instant) -> list[Effect]:
        attacker = self.attacker
        roster = attacker.node.config.roster
        before = self._before_fork(now)
        chain = Chain(attacker)
        trunk = chain.extend(now)
        branches = [chain.next(now, deps=[]) for _ in range(BRANCHES)]
        chain.advance(branches[0])
        joining = chain.next(now, deps=[], beside=branches[1:])
        attacker.tell(trunk, *branches, joining)
        attacker.tell_flawed(joining.wire, "a fork of its own author in its past")
        if roster is not None:
            for commit in (trunk, *branches, joining):
                self._vote(roster, commit)
        frames: list[Effect] = []
        for place, peer in enumerate(self._receivers()):
            first = place % BRANCHES
            commits = [trunk, *branches[first:], *branches[:first], joining]
            wires = [*before, *(commit.wire for commit in commits)]
            frames.append(attacker.frame(peer, Delta if roster is None else Propose, wires))
        return frames

    def _receivers(self) -> list[AgentId]:
        return self.attacker.peers

    def _before_fork(self, now: Instant) -> list[WireCommit]:
        """Commits that come first in the frame, because a peer does not listen after the fork."""
        return []


class LoneFork(ThreeBranches):
    """Shows its branches to one peer.  The other peers can learn of the fork only from the proof in that peer's fence.

    If another Byzantine node is proven already, the peer first gets the flaws that need a valid proof before them.
    """

    def _receivers(self) -> list[AgentId]:
        return self.attacker.peers[:1]

    def _before_fork(self, now: Instant) -> list[WireCommit]:
        attacker = self.attacker
        log, me = attacker.node.replica.log, attacker.signer.agent_id
        fence = next((commit for commit in log.held.values() if commit.accused not in (None, me)), None)
        if fence is None:
            return []
        heads = {head.author: head for head in log.heads.values()}
        commits: list[Commit] = []
        if fence.accused in heads:
            vouching = Chain(attacker).next(now, deps=sorted({fence.id, heads[fence.accused].id}))
            attacker.tell(vouching)  # the checkers see in its past why it is invalid
            commits.append(vouching)
        slander = Chain(attacker).next(now, deps=[], proof=slander_of(fence, attacker.signer))
        attacker.tell_flawed(slander.wire, "a false proof after a true one")
        commits.append(slander)
        return [commit.wire for commit in commits] * 2
