"""Reads from the messages alone what the nodes are up to.

- A message is *news* if its link has not carried that kind for half a round.
- A node *broadcasts* when it sends to several peers at once.  A broadcast after half a round without one is a *call*,
  as that of a candidate.
- While all is calm, the node that sends to the most peers leads.  The kinds that only it sends are a leader's kinds.
- A node *rises* when it begins to send a leader's kinds.

Kinds that are only sizes are less sure, because sizes drift and coincide.  With such kinds, a node also rises when it
has called, has heard from a peer, and soon broadcasts again.  And what it sends to a leader, or into a partition, does
not count.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection
from dataclasses import dataclass, field

from harness.backends.simulator.message_kinds import is_named
from harness.backends.steps import Step
from harness.run.reactive.ambush.fault_clock import FaultClock

MESSAGES_TO_RISE = 2
"""A single message of a leader's size may be chance."""
AT_ONCE = 0.0002
"""The part of a round within which a node's messages count as sent at once."""
NEVER = -(1 << 62)


@dataclass
class _Node:
    burst: dict[int, Step] = field(default_factory=dict)
    """The first message to each peer of those that it has sent at once, at `burst_at`."""
    burst_at: int = NEVER
    broadcast_at: int = NEVER
    has_heard: bool = False
    """Whether a peer's message has reached it since its last broadcast."""
    call: Collection[Step] = ()
    as_leader: int = 0
    """The messages of a leader's kinds in its present series, which had its last one at `led_at`."""
    led_at: int = NEVER


class Lookout:
    """`on_news` gets each message that is news, `on_call` a node that calls, and `on_rise` a node that rises."""

    def __init__(
        self,
        clock: FaultClock,
        *,
        on_news: Callable[[Step], None],
        on_call: Callable[[int], None],
        on_rise: Callable[[int], None],
    ) -> None:
        self._clock, self._on_news, self._on_call, self._on_rise = clock, on_news, on_call, on_rise
        self._half_round_ns = clock.round_ns // 2
        self._at_once_ns = AT_ONCE * clock.round_ns
        self._nodes = [_Node() for _ in range(clock.plan.electable)]
        self._carried_at: dict[tuple[int, int, str], int] = {}
        self._traffic: Counter[tuple[int, int, str]] = Counter()
        self._leaders_kinds: set[str] = set()
        self._goes_by_sizes = True
        self._has_learned = False

    def count_anew(self) -> None:
        self._traffic.clear()

    def busiest(self, among: Collection[int]) -> int:
        """Return the node that has sent to the most peers since `count_anew`.  The number of messages breaks a tie."""

        def activity(node: int) -> tuple[int, int]:
            sent = {link: count for link, count in self._traffic.items() if link[0] == node}
            return len({target for _, target, _ in sent}), sum(sent.values())

        return max(among, key=activity)

    def learn(self) -> int:
        """All has been calm since `count_anew`.  Learn what the leader sends, and return it."""
        leader = self.busiest(range(len(self._nodes)))
        its_kinds = {kind for source, _, kind in self._traffic if source == leader}
        others_kinds = {kind for source, _, kind in self._traffic if source != leader}
        self._leaders_kinds = its_kinds - others_kinds
        self._goes_by_sizes = not any(map(is_named, self._leaders_kinds))
        self._has_learned = True
        self._nodes[leader].as_leader, self._nodes[leader].led_at = MESSAGES_TO_RISE, self._clock.now()
        return leader

    def seems_to_lead(self, node: int) -> bool:
        return self._clock.now() - self._nodes[node].led_at <= self._half_round_ns

    def last_burst(self, node: int) -> Collection[Step]:
        return self._nodes[node].burst.values()

    def last_call(self, node: int) -> Collection[Step]:
        return self._nodes[node].call

    def see(self, message: Step) -> None:
        now, link = self._clock.now(), (message.node, message.peer, message.what)
        is_news = now - self._carried_at.get(link, NEVER) > self._half_round_ns
        self._carried_at[link] = now
        self._traffic[link] += 1
        arrives = (message.node, message.peer) not in self._clock.cut
        if arrives:
            self._nodes[message.peer].has_heard = True
        node = self._nodes[message.node]
        if now - node.burst_at > self._at_once_ns:
            node.burst, node.burst_at = {}, now
        if message.peer not in node.burst:
            node.burst[message.peer] = message
            if len(node.burst) == 2:
                self._broadcasts(message.node)
        may_be_chance = self._goes_by_sizes and (not arrives or self.seems_to_lead(message.peer))
        if message.what in self._leaders_kinds and not may_be_chance:
            self._sends_as_leader(message.node, 1)
        if is_news and self._has_learned:
            self._on_news(message)

    def _broadcasts(self, number: int) -> None:
        node, now = self._nodes[number], self._clock.now()
        if now - node.broadcast_at > self._half_round_ns:
            node.call = node.burst.values()  # a view, which also gets the rest of the burst
            self._on_call(number)
        elif self._goes_by_sizes and self._has_learned and (node.has_heard or self.seems_to_lead(number)):
            self._sends_as_leader(number, MESSAGES_TO_RISE)
        node.broadcast_at, node.has_heard = now, False

    def _sends_as_leader(self, number: int, messages: int) -> None:
        node = self._nodes[number]
        before = node.as_leader if self.seems_to_lead(number) else 0
        node.as_leader, node.led_at = before + messages, self._clock.now()
        if before < MESSAGES_TO_RISE <= node.as_leader:
            self._on_rise(number)
