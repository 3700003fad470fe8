"""What one replica can do in a long run: take a request, hear something, or restart.

A move that is impossible now, such as a state from a type without `tell`, does nothing.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from checkers.laws.dice import Dice
from checkers.laws.habit import Habit
from checkers.laws.mesh import Member, Mesh, Message
from checkers.laws.offers import choose
from checkers.laws.parts import Parts

__tracebackhide__ = True  # pytest shows the script of a run, and not this module


class Player:
    """Makes the moves of one run.  Its attributes are the network and the habit, which the run may change."""

    def __init__(self, mesh: Mesh, dice: Dice, habit: Habit) -> None:
        self.mesh = mesh
        self.dice = dice
        self.habit = habit
        self.sides = [0] * len(mesh.members)
        """The side of the partition for each replica.  Nothing new passes between two sides."""
        self.is_causal = False
        """Whether no message overtakes those that its sender knew, even if the type allows it."""
        self.states: list[Message] = []
        """All states that were sent, so that they can arrive late or again."""
        self._cursors: dict[int, int] = {}
        """The place of each replica's last request."""

    def request(self, at: Member) -> None:
        fresh = self.mesh.request_count
        offers = self.mesh.offers(at, fresh)
        if not offers:
            return
        action = self.habit.action(list(offers))
        place = self.habit.place(action, len(offers[action]), self._cursors.get(at.number))
        choice = choose(offers, action, place, fresh)
        self._cursors[at.number] = choice.place
        self.mesh.do(at, choice.request, choice)

    def request_action(self, at: Member, action: str) -> None:
        """Take the first request with this action, if there is one."""
        fresh = self.mesh.request_count
        offers = self.mesh.offers(at, fresh)
        if action in offers:
            choice = choose(offers, action, 0, fresh)
            self.mesh.do(at, choice.request, choice)

    def hear_oldest(self, at: Member) -> None:
        if missing := self._deliverable(at):
            at.hear(missing[0])

    def hear_newest(self, at: Member) -> None:
        if missing := self._deliverable(at):
            at.hear(missing[-1])

    def hear_any(self, at: Member) -> None:
        if missing := self._deliverable(at):
            at.hear(self.dice.pick(missing))

    def hear_again(self, at: Member) -> None:
        """Repeat a message.  The oldest one is the first that a replica forgets."""
        known = [message for message in self.mesh.messages if message.tells & at.known]
        if known:
            message = known[0] if self.dice.chance(0.3) else self.dice.pick(known)
            if self.mesh.may_hear(at, message):
                at.hear(message)

    def catch_up(self, at: Member) -> None:
        """Hear all messages that one neighbour knows."""
        self._hear_messages_of(at, self.neighbour(at))

    def hear_state(self, at: Member) -> None:
        self._hear_state_of(at, self.neighbour(at))

    def exchange(self, at: Member) -> None:
        """Let two replicas learn all from each other.  Then the law compares their values."""
        other = self.neighbour(at)
        by_state = self.mesh.has_state and (not self.mesh.messages or self.dice.chance(0.5))
        learn = self._hear_state_of if by_state else self._hear_messages_of
        learn(at, other)
        learn(other, at)

    def broadcast(self, at: Member) -> None:
        """Let all replicas on this side learn what `at` knows."""
        learn = self._hear_messages_of if self.mesh.messages else self._hear_state_of
        for other in self._side_of(at):
            learn(other, at)

    def hear_late_state(self, at: Member) -> None:
        """Send a state that arrives later, if at all.  Then hear such a state."""
        if self.mesh.can_tell(at):
            self.states.append(at.tell())
        reachable = self._reachable(at)
        if states := [state for state in self.states if state.tells & ~at.known and not state.tells & ~reachable]:
            at.hear(self.dice.pick(states))

    def hear_old_state(self, at: Member) -> None:
        reachable = self._reachable(at)
        if states := [state for state in self.states if not state.tells & ~reachable]:
            at.hear(self.dice.pick(states))

    def restart(self, at: Member) -> None:
        if self.mesh.can_restart(at):
            at.restart()

    def _hear_state_of(self, at: Member, other: Member) -> None:
        if other is not at and self.mesh.can_tell(other):
            self.states.append(other.tell())
            at.hear(self.states[-1])

    def _hear_messages_of(self, at: Member, other: Member) -> None:
        news = other.known & ~at.known
        for message in self.mesh.messages:
            if message.tells & news and self._may_hear(at, message):
                at.hear(message)

    def _deliverable(self, at: Member) -> list[Message]:
        news = self._reachable(at) & ~at.known
        return [message for message in self.mesh.messages if message.tells & news and self._may_hear(at, message)]

    def _may_hear(self, at: Member, message: Message) -> bool:
        if self.is_causal and message.needs & ~at.known:
            return False
        return self.mesh.may_hear(at, message)

    def _side_of(self, at: Member) -> list[Member]:
        """The other replicas that `at` can reach."""
        side = self.sides[at.number]
        return [other for other in self.mesh.members if other is not at and self.sides[other.number] == side]

    def neighbour(self, at: Member) -> Member:
        return self.dice.pick(self._side_of(at) or [at])

    def _reachable(self, at: Member) -> int:
        updates = at.known
        for other in self._side_of(at):
            updates |= other.known
        return updates


Move = Callable[[Player, Member], None]


class Moves(NamedTuple):
    """The moves besides requests that can do something for a type.  One that is listed twice is drawn more often."""

    deliveries: list[Move]
    """These bring news."""
    disturbances: list[Move]
    """These must change no value."""


def possible_moves(*, has_messages: bool, parts: Parts) -> Moves:
    """Single deliveries get the most weight, because they leave the replicas most unlike each other."""
    moves = Moves([Player.exchange, Player.broadcast], [])
    if has_messages:
        moves.deliveries.extend([Player.hear_oldest, Player.hear_any] * 4 + [Player.hear_newest, Player.catch_up])
        moves.disturbances.append(Player.hear_again)
    if parts.has_state:
        moves.deliveries.extend([Player.hear_state, Player.hear_late_state] * (1 if has_messages else 3))
        moves.disturbances.append(Player.hear_old_state)
    if parts.has_state or parts.has_snapshot:
        moves.disturbances.append(Player.restart)
    return moves
