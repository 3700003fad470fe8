"""What waits in a node stays within its limits and agrees with its indexes, also in the middle of a run."""

from __future__ import annotations

from checkers.service.audit import Finding
from harness.backends.simulator.audit.broken import at_most, require
from harness.backends.simulator.audit.indexes import check_buffers
from harness.backends.simulator.audit.step import Rule, Step
from knhk_mesh.formats.frames import Delta, Propose
from knhk_mesh.node import Node

PARENTS_A_ROUND = 100
"""The check of the indexes pauses for one round for each so many parents that commits wait for."""


class Buffers(Rule):
    finding = Finding.INDEX
    frame_kinds = (Delta, Propose)

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self._pause = 0
        self._dropped = self._waiting = self._waiting_bytes = 0

    def after_taken(self, step: Step) -> None:
        pending, config = self.node.replica.pending, self.config
        at_most(len(pending), config.pending_commits_max, "pending_commits stays within its limit")
        at_most(pending.bytes, config.pending_bytes_max, "pending_bytes stays within its limit")
        if dropped := pending.dropped - self._dropped:
            early = [opened.commit for opened in step.opened if not opened.has_past]
            count, size = self._waiting + len(early), self._waiting_bytes + sum(commit.wire.size for commit in early)
            is_full = count > config.pending_commits_max or size > config.pending_bytes_max
            require(is_full, "a waiting commit is dropped only at the limit")
            at_most(dropped, count - len(pending), "each dropped commit is counted once")
        self._dropped, self._waiting, self._waiting_bytes = pending.dropped, len(pending), pending.bytes

    def after_gossip_timer(self, step: Step) -> None:
        self._pause -= 1
        if self._pause < 0:
            check_buffers(self.node)
            self._pause = 1 + len(self.node.replica.pending._waiting_on) // PARENTS_A_ROUND
