"""Carries the stable writes into a new epoch, after an operator has restarted the voters with it.

Until a voter *has begun* the epoch, it casts no vote, counts for no quorum, and stays recovering.  It asks the other
voters for their frontiers.  It begins when it has accepted the frontiers of

    * one voter that has begun, or
    * enough witnesses of each of its former rosters (`roster_history`), or
    * all voters, if none of them has ever had a complete journal, and they may begin anew.

A *witness* of a roster is a member that has restarted in the new epoch, and whose journal has been complete and is no
copy, so it has all that it has voted for.  f + 1 witnesses share a member with each quorum.  So they have all stable
writes of that epoch between them, and without them the epoch can certify no more.

A voter may also have missed a whole epoch, and cannot tell that from a number that the operator has left out.  The
missed epoch would have needed f + 1 witnesses of the roster before it.  So where a number is missing, the voter needs
n - f witnesses that have not run in any epoch that it has missed.  Otherwise it waits for a voter that has begun.

All members of a roster are enough, witnesses or not, because no other node can know more about its epoch.  They rule
out a missed epoch only if their journals reach back to that roster.

Voters without a past may be new, or may have lost it.  So they *begin anew* only in two cases.  If all have run as
plain nodes first, the operator has given up the former voters.  And if they include 2f + 1 members of each roster since
the first epoch, those epochs were failed attempts: f + 1 of these members have their journals, and so all there is.
Where a number is missing, they need n - f members whose journals reach back to that roster.

Known limit: the voters are believed here.  Let all voters catch up before the change if one may be Byzantine, or if its
whole disk was rolled back, which leaves no trace in the files.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from knhk_mesh.formats.certificates import Roster
from knhk_mesh.formats.frames import Frontier, Standing, Voting
from knhk_mesh.identity import AgentId
from knhk_mesh.quorum.roster_history import RosterHistory, StoredRoster, roster_tag, short_ids

FIRST_EPOCH = 1


class _Answer(NamedTuple):
    standing: Standing
    frontier: list[bytes]


class _Shortfall(NamedTuple):
    """A former roster with too few witnesses."""

    roster: StoredRoster
    needed: int
    witnesses: set[AgentId]


class EpochChange:
    """Whether the voter `me` has begun the epoch of `roster`.  `history` has its former rosters.

    `accepted` says whether this node has accepted a commit.
    """

    def __init__(self, roster: Roster, me: AgentId, history: RosterHistory, accepted: Callable[[bytes], bool]) -> None:
        self._roster = roster
        self._me = me
        self._history = history
        self._former = [stored for stored in history.former if stored.epoch < roster.epoch]
        self._accepted = accepted
        self._answers: dict[AgentId, _Answer] = {}
        self.tag = roster_tag(roster)
        self._former_epochs = tuple(stored.epoch for stored in self._former)
        is_first = self._history.complete_in is None and roster.epoch <= FIRST_EPOCH
        self.has_begun = is_first or self._history.complete_in == roster.epoch
        self.settle()

    def standing(self, voting: Voting) -> Standing:
        """What this voter says of itself."""
        history = self._history
        past = history.complete_in, self._former_epochs, history.was_plain, history.is_copy
        return Standing(self.tag, voting, self.has_begun, *past)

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
        elif self._history.complete_in is not None:
            self.has_begun = self._shortfall() is None
        else:
            self.has_begun = self._may_begin_anew(list(reached.values()))

    def _may_begin_anew(self, others: list[Standing]) -> bool:
        if 1 + len(others) < len(self._roster.members) or any(other.complete_in is not None for other in others):
            return False
        if self._history.was_plain and all(other.was_plain for other in others):
            return True
        has_run_from_the_first = bool(self._former) and self._former[0].epoch <= FIRST_EPOCH
        return has_run_from_the_first and all(map(self._was_failed_attempt, self._former))

    def _was_failed_attempt(self, former: StoredRoster) -> bool:
        members = self._members_of(former)
        if self._is_before_gap(former):
            return sum(former.epoch in member.former_epochs for member in members.values()) >= former.quorum_size
        return len(members) > 2 * former.faulty

    def obstacle(self) -> str:
        """What this voter waits for, in words."""
        waits = f"epoch {self._roster.epoch} has not begun"
        shortfall = None if self._history.complete_in is None else self._shortfall()
        if shortfall is None:
            return f"{waits}: this voter is new, and waits for the former voters; a new mesh starts with epoch 1"
        former, needed, witnesses = shortfall
        if needed > former.witnesses:
            waits += (
                f": this voter has not run in epoch {former.epoch + 1}, and waits for voters that have; if none has"
            )
        lacking = [voter for voter in former.members if voter not in witnesses]
        return (
            f"{waits}: it needs the journals of {needed} voters of epoch {former.epoch}, and has {len(witnesses)}; "
            f"start more of them ({short_ids(lacking)}) in this epoch, or make them voters of the next"
        )

    def _reached(self) -> dict[AgentId, Standing]:
        """The voters whose frontier this node has accepted."""
        answers = self._answers.items()
        return {peer: answer.standing for peer, answer in answers if all(map(self._accepted, answer.frontier))}

    def _shortfall(self) -> _Shortfall | None:
        """The first former roster that lacks witnesses, if any."""
        for former in self._former:
            members = self._members_of(former)
            present = set(members)
            witnesses = {peer for peer in present if _is_witness(members[peer])}
            needed = former.witnesses
            if self._is_before_gap(former):
                needed = former.quorum_size
                present = witnesses | {peer for peer in present if former.epoch in members[peer].former_epochs}
            if len(witnesses) < needed and len(present) < len(former.members):
                return _Shortfall(former, needed, witnesses)
        return None

    def _members_of(self, former: StoredRoster) -> dict[AgentId, Standing]:
        """The members of a former roster that count: this voter, and those that it has reached and has kept up with."""
        standings = {peer: other for peer, other in self._reached().items() if not self._has_missed_epoch_of(other)}
        standings[self._me] = self.standing("enrolling")
        return {peer: standings[peer] for peer in former.members if peer in standings}

    def _is_before_gap(self, former: StoredRoster) -> bool:
        return former.epoch + 1 not in (*self._former_epochs, self._roster.epoch)

    def _has_missed_epoch_of(self, other: Standing) -> bool:
        """Whether the other voter has run in an epoch that this one has missed."""
        since = self._former_epochs[0]
        return any(epoch > since and epoch not in self._former_epochs for epoch in other.former_epochs)


def _is_witness(standing: Standing) -> bool:
    return standing.complete_in is not None and not standing.is_copy
