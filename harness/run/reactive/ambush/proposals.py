"""Infers the proposals, the phases and the order of leaders of a Byzantine protocol from its messages.

`view_changes.ViewChangeRunner` passes each sent message to `ProposalTracker.observe`, and times its faults by the
result.  A protocol such as HotStuff has another leader for each block, and all its nodes may broadcast.  So the rules
of `leader_detector` do not fit, and these apply instead:

- The *proposal* is the kind of message with the largest average size among the frequent broadcasts.  Its sender leads.
- A *phase* is a kind of message that follows soon after most proposals, such as "prepare" or "vote".
- A leader's *successor* is the node that proposed after it the last time.

The tracker learns only while `is_learning`, which the runner switches off during its faults.  A wrong guess makes the
faults less well aimed, but never causes a false alarm.

Times are in *rounds*.  One round is about the subject's election timeout, and not a round of the protocol.
"""

from __future__ import annotations

from collections import Counter
from functools import lru_cache
from typing import NamedTuple

from faults.lies.trees import kind_of
from harness.backends.simulator import json_frames
from harness.backends.steps import Step
from harness.run.reactive.ambush.fault_clock import FaultClock

BROADCAST_ROUNDS = 0.002
"""The time within which a node's messages of one kind count as one broadcast."""
PHASES_ROUNDS = 0.06
"""The time after a proposal within which its phases follow."""
PHASE_SHARE_MIN = 0.7
"""A kind of message is a phase if it follows more than this share of the proposals."""


class ObservedMessage(NamedTuple):
    """A message from `node` to `peer`, as the tracker has classified it."""

    node: int
    peer: int
    kind: str
    at_ns: int
    is_proposal: bool = False


class ProposalTracker:
    def __init__(self, clock: FaultClock) -> None:
        self.is_learning = True
        self.leader: int | None = None
        """The sender of the latest proposal."""
        self.successors: dict[int, int] = {}
        self._clock = clock
        self._messages_by_kind: Counter[str] = Counter()
        self._bytes_by_kind: Counter[str] = Counter()
        self._proposals_followed_by: Counter[str] = Counter()  # for each kind, how many proposals it has followed
        self._broadcast_kinds: set[str] = set()
        self._last_message_of: dict[int, ObservedMessage] = {}
        self._proposal_count = 0
        self._last_proposal_at = 0
        self._kinds_since_proposal: set[str] = set()

    def phases(self) -> list[str]:
        """Return the kind of the proposal, followed by the kinds of its phases in their order."""
        count_min = PHASE_SHARE_MIN * self._proposal_count
        later_kinds = [kind for kind, count in self._proposals_followed_by.items() if count > count_min]
        return [self._proposal_kind(), *later_kinds]

    def _proposal_kind(self) -> str:
        """Return the kind of message that seems to be the proposal, or "" if there is none yet."""
        # A kind that is much rarer than the most frequent one, the votes, belongs to a view change or to catching up.
        count_min = max(self._messages_by_kind.values(), default=0) / (3 * self._clock.plan.electable)
        frequent = sorted(kind for kind in self._broadcast_kinds if self._messages_by_kind[kind] >= count_min)
        return max(frequent, key=lambda kind: self._bytes_by_kind[kind] / self._messages_by_kind[kind], default="")

    def observe(self, step: Step) -> ObservedMessage:
        """Take note of a message that a node is sending, and return it with its kind."""
        message = ObservedMessage(step.node, step.peer, _json_kind(step.payload) or step.what, self._clock.now())
        is_broadcast = self._continues_broadcast(message)
        self._last_message_of[message.node] = message
        if self.is_learning:
            self._messages_by_kind[message.kind] += 1
            self._bytes_by_kind[message.kind] += len(step.payload)
            if is_broadcast:
                self._broadcast_kinds.add(message.kind)
        if is_broadcast and message.kind == self._proposal_kind():
            self._observe_proposal(message)
            return message._replace(is_proposal=True)
        follows_proposal = message.at_ns - self._last_proposal_at <= PHASES_ROUNDS * self._clock.round_ns
        if self.is_learning and follows_proposal and message.kind not in self._kinds_since_proposal:
            self._kinds_since_proposal.add(message.kind)
            self._proposals_followed_by[message.kind] += 1
        return message

    def _continues_broadcast(self, message: ObservedMessage) -> bool:
        """Return whether the sender has just sent the same kind to another peer."""
        previous = self._last_message_of.get(message.node)
        if previous is None or previous.kind != message.kind or previous.peer == message.peer:
            return False
        return message.at_ns - previous.at_ns <= BROADCAST_ROUNDS * self._clock.round_ns

    def _observe_proposal(self, proposal: ObservedMessage) -> None:
        is_simultaneous = proposal.at_ns - self._last_proposal_at <= BROADCAST_ROUNDS * self._clock.round_ns
        if is_simultaneous and self.leader == proposal.node:  # the same broadcast, to a further peer
            return
        if self.is_learning:
            self._proposal_count += 1
            if self.leader is not None and self.leader != proposal.node:
                self.successors[self.leader] = proposal.node
        self.leader = proposal.node
        self._last_proposal_at = proposal.at_ns
        self._kinds_since_proposal = {proposal.kind}


@lru_cache(maxsize=4)
def _json_kind(payload: bytes) -> str:
    """Return the kind that a JSON message states, or "".

    `Step.what` is taken from the first bytes only, where a proposal may have the requests that it carries.
    """
    parsed = json_frames.read(payload)
    return "" if parsed is None else kind_of(parsed[0])
