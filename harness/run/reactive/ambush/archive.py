"""Remembers which messages were sent to each node, and draws old ones that are to arrive again."""

from __future__ import annotations

from collections import deque
from random import Random
from typing import NamedTuple

from harness.backends.steps import Step
from harness.run.reactive.ambush.fault_clock import FaultClock

ROUNDS_MAX = 10
"""No message arrives later than so many rounds after it was sent."""
KINDS_MAX, FLOOD_MAX = 4, 60
PARTITIONS_KEPT = 6


class _Filed(NamedTuple):
    message: Step
    at_ns: int
    partition: int
    """The number of the partition under which it was sent."""


class Archive:
    def __init__(self, clock: FaultClock) -> None:
        self._clock = clock
        self._partition = 0
        self._by_target: dict[int, deque[_Filed]] = {}

    def next_partition(self) -> None:
        self._partition += 1

    def file(self, message: Step) -> None:
        if not message.is_stream:  # the program would never see the copy
            self._sent_to(message.peer).append(_Filed(message, self._clock.now(), self._partition))

    def _sent_to(self, node: int) -> deque[_Filed]:
        filed = self._by_target.setdefault(node, deque())
        oldest_ns = self._clock.now() - ROUNDS_MAX * self._clock.round_ns
        while filed and filed[0].at_ns < oldest_ns:
            filed.popleft()
        return filed

    def few(self, node: int, random: Random) -> list[Step]:
        """Each kind from each sender has the same chance, however rare it is.  Recent partitions are preferred."""
        last_ones: dict[tuple[int, str], dict[int, Step]] = {}
        for message, _, partition in self._sent_to(node):
            last_ones.setdefault((message.node, message.what), {})[partition] = message
        drawn = []
        for kind in random.sample(list(last_ones), min(len(last_ones), random.randint(1, KINDS_MAX))):
            by_age = list(last_ones[kind].values())[::-1]
            drawn.append(by_age[min(int(random.expovariate(1)), len(by_age) - 1)])
        return drawn

    def flood(self, node: int, random: Random) -> list[Step]:
        """Draw some kinds and some recent partitions, and return all their messages in the order of sending."""
        filed = self._sent_to(node)
        kinds = {kind for kind in dict.fromkeys(one.message.what for one in filed) if random.random() < 0.6}
        recent = range(self._partition - PARTITIONS_KEPT + 1, self._partition + 1)
        partitions = {partition for partition in recent if random.random() < 0.4}
        return [one.message for one in filed if one.message.what in kinds and one.partition in partitions][:FLOOD_MAX]
