"""Infers from the nodes' messages who leads, without knowing their protocol.

`terms.TermRunner` passes each sent message to `LeaderDetector.observe`, and times its faults by the callbacks.  Each
message has a *kind*: its type name if the simulator can read one, such as "AppendEntries", and otherwise its size.
A *round* is about the subject's election timeout.

- A message is *news* if its link has not carried that kind for half a round.  A vote is news, and a heartbeat is not.
- A *burst* is what one node sends at once.  A burst to several peers is a *broadcast*.
- A broadcast after half a round without one is a *candidacy*, because that is how a candidate asks for votes.
- While there are no faults, the node that sends to the most peers leads.  `learn` takes the kinds that only this node
  sends as the *leader kinds*.
- A node is *elected* when it begins to send leader kinds.

Kinds that are only sizes are less reliable, because sizes drift and coincide.  Two more rules apply then.  A node also
counts as elected if it has broadcast, has heard from a peer, and soon broadcasts again.  And a message that goes to a
leader, or into a partition, is no sign that its sender leads.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection
from dataclasses import dataclass, field

from harness.backends.simulator.message_kinds import is_named
from harness.backends.steps import Step
from harness.run.reactive.ambush.fault_clock import FaultClock

LEADER_MESSAGES_MIN = 2
"""The number of messages of leader kinds after which a node counts as elected.  A single one may be chance."""
BURST_ROUNDS = 0.0002
"""The time within which a node's messages count as one burst."""
NEVER = -(1 << 62)
"""A time long before the run, for something that has not happened yet."""


@dataclass
class _NodeActivity:
    """What one node has sent recently."""

    burst: dict[int, Step] = field(default_factory=dict)
    """The first message to each peer in its latest burst."""
    burst_at: int = NEVER
    broadcast_at: int = NEVER
    has_heard_from_peer: bool = False
    """Whether a peer's message has reached it since its last broadcast."""
    candidacy: Collection[Step] = ()
    """The messages of its latest candidacy."""
    leader_messages: int = 0
    """How many messages of leader kinds it has sent without a pause of half a round."""
    last_leader_message_at: int = NEVER


class LeaderDetector:
    """Watches the messages.  `on_news` is called with a message, and `on_candidacy` and `on_elected` with a node."""

    def __init__(
        self,
        clock: FaultClock,
        *,
        on_news: Callable[[Step], None],
        on_candidacy: Callable[[int], None],
        on_elected: Callable[[int], None],
    ) -> None:
        self._clock = clock
        self._on_news, self._on_candidacy, self._on_elected = on_news, on_candidacy, on_elected
        self._half_round_ns = clock.round_ns // 2
        self._burst_ns = BURST_ROUNDS * clock.round_ns
        self._activity = [_NodeActivity() for _ in range(clock.plan.electable)]
        self._last_sent_at: dict[tuple[int, int, str], int] = {}  # by (sender, receiver, kind)
        self._traffic: Counter[tuple[int, int, str]] = Counter()  # the number of messages, by the same key
        self._leader_kinds: set[str] = set()
        self._kinds_are_sizes = True
        self._has_learned = False

    def reset_traffic(self) -> None:
        """Start counting anew for `busiest` and `learn`."""
        self._traffic.clear()

    def busiest(self, among: Collection[int]) -> int:
        """Return the node that has sent to the most peers since `reset_traffic`.  The most messages break a tie."""

        def peers_and_messages(node: int) -> tuple[int, int]:
            sent = {key: count for key, count in self._traffic.items() if key[0] == node}
            return len({receiver for _, receiver, _ in sent}), sum(sent.values())

        return max(among, key=peers_and_messages)

    def learn(self) -> int:
        """Learn the leader kinds, and return the leader.  There must have been no fault since `reset_traffic`."""
        leader = self.busiest(range(len(self._activity)))
        sent_by_leader = {kind for sender, _, kind in self._traffic if sender == leader}
        sent_by_others = {kind for sender, _, kind in self._traffic if sender != leader}
        self._leader_kinds = sent_by_leader - sent_by_others
        self._kinds_are_sizes = not any(map(is_named, self._leader_kinds))
        self._has_learned = True
        self._activity[leader].leader_messages = LEADER_MESSAGES_MIN
        self._activity[leader].last_leader_message_at = self._clock.now()
        return leader

    def seems_to_lead(self, node: int) -> bool:
        """Return whether the node has acted as a leader within the last half round.  Several nodes may do so."""
        return self._clock.now() - self._activity[node].last_leader_message_at <= self._half_round_ns

    def last_burst(self, node: int) -> Collection[Step]:
        return self._activity[node].burst.values()

    def last_candidacy(self, node: int) -> Collection[Step]:
        return self._activity[node].candidacy

    def observe(self, message: Step) -> None:
        """Take note of a message that is being sent, and call the callbacks that apply."""
        now = self._clock.now()
        sender, receiver, kind = key = (message.node, message.peer, message.what)
        is_news = now - self._last_sent_at.get(key, NEVER) > self._half_round_ns
        self._last_sent_at[key] = now
        self._traffic[key] += 1
        arrives = (sender, receiver) not in self._clock.blocked_links
        if arrives:
            self._activity[receiver].has_heard_from_peer = True
        self._add_to_burst(message)
        may_be_chance = self._kinds_are_sizes and (not arrives or self.seems_to_lead(receiver))
        if kind in self._leader_kinds and not may_be_chance:
            self._count_leader_messages(sender, 1)
        if is_news and self._has_learned:
            self._on_news(message)

    def _add_to_burst(self, message: Step) -> None:
        activity, now = self._activity[message.node], self._clock.now()
        if now - activity.burst_at > self._burst_ns:
            activity.burst, activity.burst_at = {}, now
        if message.peer not in activity.burst:
            activity.burst[message.peer] = message
            if len(activity.burst) == 2:  # the second peer makes it a broadcast
                self._observe_broadcast(message.node)

    def _observe_broadcast(self, node: int) -> None:
        activity, now = self._activity[node], self._clock.now()
        if now - activity.broadcast_at > self._half_round_ns:
            activity.candidacy = activity.burst.values()  # a live view, which also gets the rest of the burst
            self._on_candidacy(node)
        elif self._kinds_are_sizes and self._has_learned and (activity.has_heard_from_peer or self.seems_to_lead(node)):
            self._count_leader_messages(node, LEADER_MESSAGES_MIN)
        activity.broadcast_at = now
        activity.has_heard_from_peer = False

    def _count_leader_messages(self, node: int, messages: int) -> None:
        """Add to the node's count, and report an election when the count reaches the minimum."""
        activity = self._activity[node]
        before = activity.leader_messages if self.seems_to_lead(node) else 0
        activity.leader_messages = before + messages
        activity.last_leader_message_at = self._clock.now()
        if before < LEADER_MESSAGES_MIN <= activity.leader_messages:
            self._on_elected(node)
