"""Reads from the messages alone how the rounds of a Byzantine protocol go.

Such a protocol often has another leader for each block, and all its nodes may broadcast.  So the rules of `lookout` do
not fit, and these hold instead:

- The *proposal* is the largest kind of message that is broadcast in most rounds.  Its sender leads.
- A *step* is a kind of message that follows most proposals soon.
- A leader is followed by the node that has followed it before.

All that is learned only while `is_calm`.  A wrong guess gives the liar another role, and never changes a verdict.
"""

from __future__ import annotations

from collections import Counter
from functools import lru_cache
from typing import NamedTuple

from faults.lies.trees import kind_of
from harness.backends.simulator import json_frames
from harness.backends.steps import Step
from harness.run.reactive.ambush.fault_clock import FaultClock

AT_ONCE_ROUNDS = 0.002
"""A node's messages within this time count as one broadcast."""
STEPS_ROUNDS = 0.06
"""The steps of a round follow its proposal so soon."""
USUAL_SHARE = 0.7


class Sent(NamedTuple):
    node: int
    peer: int
    kind: str
    at_ns: int
    is_proposal: bool = False


class Rounds:
    def __init__(self, clock: FaultClock) -> None:
        self.is_calm = True
        self.leader: int | None = None
        self.successors: dict[int, int] = {}
        self._clock = clock
        self._messages: Counter[str] = Counter()  # by kind, as the next three
        self._bytes: Counter[str] = Counter()
        self._after_proposals: Counter[str] = Counter()
        self._broadcast_kinds: set[str] = set()
        self._last: dict[int, Sent] = {}
        self._proposals = self._proposed_at = 0
        self._since_proposal: set[str] = set()

    def steps(self) -> list[str]:
        """Return the kinds of a round in their order, from the proposal on."""
        usual = [kind for kind, count in self._after_proposals.items() if count > USUAL_SHARE * self._proposals]
        return [self._proposal_kind(), *usual]

    def _proposal_kind(self) -> str:
        """A kind that is much rarer than the votes belongs to a change of the leader, or to a repair."""
        least = max(self._messages.values(), default=0) / (3 * self._clock.plan.electable)
        usual = sorted(kind for kind in self._broadcast_kinds if self._messages[kind] >= least)
        return max(usual, key=lambda kind: self._bytes[kind] / self._messages[kind], default="")

    def see(self, message: Step) -> Sent:
        sent = Sent(message.node, message.peer, _kind(message.payload) or message.what, self._clock.now())
        is_broadcast = self._continues_broadcast(sent)
        self._last[sent.node] = sent
        if self.is_calm:
            self._messages[sent.kind] += 1
            self._bytes[sent.kind] += len(message.payload)
            if is_broadcast:
                self._broadcast_kinds.add(sent.kind)
        if is_broadcast and sent.kind == self._proposal_kind():
            self._see_proposal(sent)
            return sent._replace(is_proposal=True)
        is_soon = sent.at_ns - self._proposed_at <= STEPS_ROUNDS * self._clock.round_ns
        if self.is_calm and is_soon and sent.kind not in self._since_proposal:
            self._since_proposal.add(sent.kind)
            self._after_proposals[sent.kind] += 1
        return sent

    def _continues_broadcast(self, sent: Sent) -> bool:
        last = self._last.get(sent.node)
        if last is None or last.kind != sent.kind or last.peer == sent.peer:
            return False
        return sent.at_ns - last.at_ns <= AT_ONCE_ROUNDS * self._clock.round_ns

    def _see_proposal(self, sent: Sent) -> None:
        is_at_once = sent.at_ns - self._proposed_at <= AT_ONCE_ROUNDS * self._clock.round_ns
        if is_at_once and self.leader == sent.node:  # the same broadcast, to a further peer
            return
        if self.is_calm:
            self._proposals += 1
            if self.leader is not None and self.leader != sent.node:
                self.successors[self.leader] = sent.node
        self.leader, self._proposed_at, self._since_proposal = sent.node, sent.at_ns, {sent.kind}


@lru_cache(maxsize=4)
def _kind(payload: bytes) -> str:
    """The `what` of a step is found in the first bytes, and a proposal may have its requests there."""
    found = json_frames.read(payload)
    return "" if found is None else kind_of(found[0])
