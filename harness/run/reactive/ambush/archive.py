"""Keeps the messages that were recently sent to each node, and draws some to be delivered again.

`terms.TermRunner` adds each message, and asks for old ones when a node has restarted or the leader has changed.  A
correct node must then ignore, for example, a vote or an append from an earlier term.

The runner replaces its partition whenever it deposes a leader.  The time under one partition is an *epoch*.  Messages
are drawn by epoch, so that they come from different terms.
"""

from __future__ import annotations

from collections import deque
from random import Random
from typing import NamedTuple

from harness.backends.steps import Step
from harness.run.reactive.ambush.fault_clock import FaultClock

AGE_ROUNDS_MAX = 10
"""The maximum age of a message that is delivered again.  One round is about the subject's election timeout."""
FEW_MESSAGES_MAX = 4
FLOOD_MESSAGES_MAX = 60
FLOOD_EPOCHS = 6
"""The number of latest epochs from which a flood is drawn."""
FLOOD_KIND_CHANCE, FLOOD_EPOCH_CHANCE = 0.6, 0.4
"""The chances that a flood includes a given kind of message, and a given epoch."""


class _ArchivedMessage(NamedTuple):
    message: Step
    sent_at_ns: int
    epoch: int


class MessageArchive:
    def __init__(self, clock: FaultClock) -> None:
        self._clock = clock
        self._epoch = 0
        self._by_receiver: dict[int, deque[_ArchivedMessage]] = {}

    def start_epoch(self) -> None:
        self._epoch += 1

    def add(self, message: Step) -> None:
        if not message.is_stream:  # TCP would discard the copy before the program sees it
            self._sent_to(message.peer).append(_ArchivedMessage(message, self._clock.now(), self._epoch))

    def _sent_to(self, node: int) -> deque[_ArchivedMessage]:
        """Return the node's messages, oldest first, after dropping those that are too old."""
        archived = self._by_receiver.setdefault(node, deque())
        oldest_ns = self._clock.now() - AGE_ROUNDS_MAX * self._clock.round_ns
        while archived and archived[0].sent_at_ns < oldest_ns:
            archived.popleft()
        return archived

    def draw_few(self, node: int, random: Random) -> list[Step]:
        """Return a few old messages to this node, each the last of its sender and kind in its epoch.

        Each pair of sender and kind has the same chance, however rare it is.  Recent epochs are preferred.
        """
        last_by_epoch: dict[tuple[int, str], dict[int, Step]] = {}  # for each sender and kind
        for message, _, epoch in self._sent_to(node):
            last_by_epoch.setdefault((message.node, message.what), {})[epoch] = message
        count = min(len(last_by_epoch), random.randint(1, FEW_MESSAGES_MAX))
        drawn = []
        for sender_and_kind in random.sample(list(last_by_epoch), count):
            newest_first = list(last_by_epoch[sender_and_kind].values())[::-1]
            age = min(int(random.expovariate(1)), len(newest_first) - 1)
            drawn.append(newest_first[age])
        return drawn

    def draw_flood(self, node: int, random: Random) -> list[Step]:
        """Draw some kinds and some recent epochs, and return their messages to this node in the order of sending."""
        archived = self._sent_to(node)
        all_kinds = dict.fromkeys(entry.message.what for entry in archived)
        kinds = {kind for kind in all_kinds if random.random() < FLOOD_KIND_CHANCE}
        recent_epochs = range(self._epoch - FLOOD_EPOCHS + 1, self._epoch + 1)
        epochs = {epoch for epoch in recent_epochs if random.random() < FLOOD_EPOCH_CHANCE}
        messages = [entry.message for entry in archived if entry.message.what in kinds and entry.epoch in epochs]
        return messages[:FLOOD_MESSAGES_MAX]
