"""The network of a sync protocol, in which each replica has a state for each peer.

Theory of operation.  A type with `sync_start` gets connections.  A connection delivers its messages once and in order.
When it breaks, those on their way are lost, and both ends hear of the next connection.  A type without `sync_start`
gets datagrams: each message that was ever sent can arrive at any time, again, or never.

A message is opaque, so after a single one it is not known which updates its receiver has.  A member therefore has two
bounds: `known` and `perhaps_known`.  The law judges a value only if the two agree.  They come together at rest, when
no replica has anything to send: then the replicas have the same updates, which include all that any of them knew.
Replicas at rest must show the same value in any case.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from itertools import combinations, permutations
from typing import TYPE_CHECKING

from checkers.laws.judge import NO_REQUEST
from checkers.laws.member import Member, SyncMessage
from checkers.laws.script import Step
from checkers.laws.tally import StepKind

if TYPE_CHECKING:
    from checkers.laws.mesh import Mesh

__tracebackhide__ = True  # pytest shows the script, and not this module
ROUNDS_MIN = 100
ROUNDS_PER_REQUEST = 10
"""Replicas get so many rounds to come to rest, and more for each request and replica."""
Pair = tuple[Member, Member]


class Links:
    def __init__(self, mesh: Mesh) -> None:
        self.are_used = False
        """Whether this run has a step of the sync protocol.  It then delivers nothing by `hear`."""
        self._mesh = mesh
        self._connected: set[frozenset[int]] = set()
        self._on_the_way: dict[tuple[int, int], list[SyncMessage]] = defaultdict(list)
        """The messages that can arrive, by their sender and receiver, the oldest first."""

    def on_the_way(self, sender: Member, receiver: Member) -> list[SyncMessage]:
        return self._on_the_way[sender.number, receiver.number]

    def connect(self, at: Member, peer: Member) -> None:
        self._record(Step("connect", at.number, peer=peer.number))
        self._close(at, peer)
        self._open(at, peer)

    def close_all(self, at: Member) -> None:
        if self.are_used:
            for peer in self._mesh.members:
                self._close(at, peer)

    def send(self, at: Member, peer: Member) -> SyncMessage | None:
        number = self._mesh.next_number()
        self._record(Step("send", at.number, number, peer=peer.number))
        self._open(at, peer)
        message = self._next_message(at, peer, number)
        if message is not None:
            self.on_the_way(at, peer).append(message)
        return message

    def receive(self, at: Member, message: SyncMessage) -> None:
        """Deliver the message.  On a connection, the messages before it arrive first, and a lost one does nothing."""
        assert message.receiver == at.number, f"this message is not for {at.name}"
        waiting = self._on_the_way[message.sender, message.receiver]
        if not self._mesh.parts.has_connections:
            self._mesh.tally.kinds.add(StepKind.LOST_SYNC_MESSAGES)
            self._receive_one(at, message)
            return
        while any(other is message for other in waiting):
            self._receive_one(at, waiting.pop(0))

    def sync(self, at: Member, peer: Member) -> None:
        self._record(Step("sync", at.number, peer=peer.number))
        self._come_to_rest([at, peer], [[(at, peer)], [(peer, at)]])

    def settle(self) -> None:
        """Bring all replicas to rest.  Here the messages cross: all are sent before the first one arrives."""
        self._record(Step("settle", 0))
        members = self._mesh.members
        self._come_to_rest(members, [list(permutations(members, 2))])

    def _record(self, step: Step) -> None:
        self.are_used = True
        self._mesh.steps.append(step)
        self._mesh.tally.kinds.add(StepKind.SYNC)

    def _open(self, at: Member, peer: Member) -> None:
        ends = frozenset((at.number, peer.number))
        if self._mesh.parts.has_connections and ends not in self._connected:
            self._connected.add(ends)
            at.call("sync_start", peer.number)
            peer.call("sync_start", at.number)

    def _close(self, at: Member, peer: Member) -> None:
        ends = frozenset((at.number, peer.number))
        if ends not in self._connected:
            return
        self._connected.remove(ends)
        self._mesh.tally.kinds.add(StepKind.BROKEN_CONNECTIONS)
        for waiting in (self.on_the_way(at, peer), self.on_the_way(peer, at)):
            if waiting:
                self._mesh.tally.kinds.add(StepKind.LOST_SYNC_MESSAGES)
            waiting.clear()

    def _next_message(self, at: Member, peer: Member, number: int = -1) -> SyncMessage | None:
        content = at.call("sync_send", peer.number)
        if content is None:
            return None
        return SyncMessage(number, content, at.number, peer.number, at.known | at.perhaps_known, at.time)

    def _receive_one(self, at: Member, message: SyncMessage) -> None:
        self._record(Step("receive", at.number, message.number))
        self._deliver(message)
        self._mesh.check_after_step(at)

    def _deliver(self, message: SyncMessage) -> None:
        at = self._mesh.members[message.receiver]
        at.call("sync_receive", message.sender, message.content)
        at.perhaps_known |= message.may_tell
        at.time = max(at.time, message.time)
        if self._mesh.kind.hear_returns_updates:
            self._mesh.add_update(at, NO_REQUEST)  # it may have made one, which the protocol itself passes on

    def _come_to_rest(self, members: Sequence[Member], turns: list[list[Pair]]) -> None:
        """Take the turns again and again, until nobody sends anything.  A turn lists senders with their receivers."""
        for at, peer in combinations(members, 2):
            self._open(at, peer)
        if self._mesh.parts.has_connections:
            for at, peer in permutations(members, 2):
                while waiting := self.on_the_way(at, peer):
                    self._deliver(waiting.pop(0))
        rounds = ROUNDS_MIN + ROUNDS_PER_REQUEST * self._mesh.request_count * len(self._mesh.members)
        for _ in range(rounds):
            senders = [sender for turn in turns for sender in self._take_turn(turn)]
            if not senders:
                self._check_at_rest(members)
                return
        name = self._mesh.members[senders[0]].name
        self._mesh.fail(f"the replicas do not come to rest: {name} still sends messages after {rounds} rounds")

    def _take_turn(self, turn: list[Pair]) -> list[int]:
        """Return the replicas that have sent something."""
        messages = [message for at, peer in turn if (message := self._next_message(at, peer))]
        for message in messages:
            self._deliver(message)
        return [message.sender for message in messages]

    def _check_at_rest(self, members: Sequence[Member]) -> None:
        known = perhaps_known = 0
        for at in members:
            known |= at.known
            perhaps_known |= at.perhaps_known
        time = max(at.time for at in members)
        for at in members:
            at.known, at.perhaps_known, at.time = known, perhaps_known, time
        first, *others = members
        shown = first.call("value")
        comparable = self._mesh.law.meaning.comparable
        for at in others:
            value = at.call("value")
            if comparable(value) != comparable(shown):
                self._mesh.fail(f"{at.name} shows {value!r}, but {first.name} shows {shown!r}, and sync is at rest")
        self._mesh.check_value(first, shown)
