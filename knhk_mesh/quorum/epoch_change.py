"""Carries the stable writes into a new epoch, after an operator has restarted the voters with it.

Until a voter *has begun* the epoch, it casts no vote, counts for no quorum, and stays recovering.  It asks the other
voters for their frontiers.  It begins when it has accepted the frontiers of

    * one voter that has begun, or
    * f + 1 voters of its former epoch that have restarted with a complete journal (`roster_history`), itself included,
      or
    * all voters, if none of them has a former epoch.  Then the mesh is new.

Why no stable write is lost: f + 1 former voters share a member with each former quorum.  So they have all its stable
writes between them, and without them the former epoch can certify no more.  So each voter that has begun has them all.

Known limit: the voters are believed here.  Let all voters catch up before the change if one may be Byzantine, or was
restored from an older copy.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from knhk_mesh.formats.certificates import Roster
from knhk_mesh.formats.frames import Frontier, Standing
from knhk_mesh.identity import AgentId
from knhk_mesh.quorum.roster_history import StoredRoster, roster_tag, short_ids

FIRST_EPOCH = 1


class _Answer(NamedTuple):
    standing: Standing
    frontier: list[bytes]


class EpochChange:
    """Whether the voter `me` has begun the epoch of `roster`.  `former` is its last roster with a complete journal.

    `accepted` says whether this node has accepted a commit.
    """

    def __init__(
        self, roster: Roster, me: AgentId, former: StoredRoster | None, accepted: Callable[[bytes], bool]
    ) -> None:
        self._roster = roster
        self._me = me
        self._former = former
        self._accepted = accepted
        self._answers: dict[AgentId, _Answer] = {}
        self.tag = roster_tag(roster)
        self.former_tag = None if former is None else roster_tag(former)
        self.has_begun = roster.epoch <= FIRST_EPOCH if former is None else former.epoch == roster.epoch
        self.settle()

    def answered(self, peer: AgentId, frame: Frontier) -> list[bytes]:
        """Store the frontier of another voter.  Returns the ids that this node must request."""
        if frame.standing is None or frame.standing.roster != self.tag:
            return []
        known = self._answers.get(peer)
        # The first frontier is enough.  While clients write on, this node might never have the newest.
        if known is None or known.standing != frame.standing:
            known = self._answers[peer] = _Answer(frame.standing, frame.ids)
        return [one for one in known.frontier if not self._accepted(one)]

    def settle(self) -> None:
        """Begin the epoch if this node has enough.  Call it after each answer, and after commits were accepted."""
        if self.has_begun:
            return
        reached = self._reached()
        if any(standing.has_begun for standing in reached.values()):
            self.has_begun = True
        elif self._former is not None:
            self.has_begun = len(self._witnesses(self._former)) >= self._former.witnesses
        else:
            without_past = [peer for peer, standing in reached.items() if standing.former_roster is None]
            self.has_begun = 1 + len(without_past) == len(self._roster.members)

    def obstacle(self) -> str:
        """What this voter waits for, in words."""
        epoch, former = self._roster.epoch, self._former
        if former is None:
            return f"epoch {epoch} has not begun: this voter is new, and waits for the data of the former voters"
        witnesses = self._witnesses(former)
        others = [voter for voter in former.members if voter not in witnesses and voter in self._roster.members]
        return (
            f"epoch {epoch} has not begun: it needs the journals of {former.witnesses} voters of epoch {former.epoch}, "
            f"and has {len(witnesses)}; start more of them with the new epoch ({short_ids(others)})"
        )

    def _reached(self) -> dict[AgentId, Standing]:
        """The voters whose frontier this node has accepted."""
        answers = self._answers.items()
        return {peer: answer.standing for peer, answer in answers if all(map(self._accepted, answer.frontier))}

    def _witnesses(self, former: StoredRoster) -> set[AgentId]:
        reached = self._reached().items()
        peers = {peer for peer, standing in reached if standing.former_roster == self.former_tag}
        return {self._me, *peers} & set(former.members)
