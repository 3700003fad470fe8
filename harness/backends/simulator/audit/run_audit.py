"""The audit of one run: which nodes are followed, and what is checked at a restart and at the end."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from random import Random
from typing import Any

from checkers.service.audit import Finding
from faults.streams import stream
from harness.backends.simulator.audit.broken import Reporter
from harness.backends.simulator.audit.compaction import check_compaction
from harness.backends.simulator.audit.drills import drills_of, run_drills
from harness.backends.simulator.audit.followed import FollowedNode, Parts
from harness.backends.simulator.audit.heads import check_heads
from harness.backends.simulator.audit.indexes import check_indexes
from harness.backends.simulator.audit.restart import check_restart
from harness.plan.plan import Plan, byzantine_seats
from knhk_mesh.archive.interface import Archive
from knhk_mesh.effects import Instant, Record
from knhk_mesh.identity import AgentId, Signer
from knhk_mesh.node import Node
from knhk_mesh.requests import CatchUpWithPeers, HandOver, Wait

FOLLOWED_SHARE = 5
FOLLOWED_MAX = 3
"""One in FOLLOWED_SHARE correct nodes is followed: at least one node, and at most FOLLOWED_MAX."""
WAITS_APART_NS = (50_000_000, 800_000_000)


class RunAudit:
    """Makes the nodes of a run, and audits the correct ones.  `tell` records an event of the node with that number."""

    def __init__(self, plan: Plan, signers: Sequence[Signer], tell: Callable[[int, str, dict[str, Any]], None]) -> None:
        byzantine = byzantine_seats(plan)
        correct = [number for number in range(plan.cluster.nodes) if number not in byzantine]
        # The first runs of a sweep have one seed, so the campaign's name varies the choices, too.
        self._stream = partial(stream, plan.seed, "audit", plan.campaign)
        ranked = sorted(correct, key=lambda number: self._stream("followed", number).random())
        self._followed = ranked[: min(FOLLOWED_MAX, max(1, len(correct) // FOLLOWED_SHARE))]
        self._plan = plan
        self._signers = signers
        self._tell = tell
        self._reporters = {number: Reporter(partial(tell, number)) for number in correct}
        self._newest: dict[AgentId, Node] = {}  # the newest process of each correct node
        self._parts: dict[int, Parts] = {}

    def make_node(
        self, number: int, parts: Parts, random: Random, records: list[Record], archive: Archive | None = None
    ) -> Node:
        reporter = self._reporters.get(number)
        node: Node
        if reporter is not None and number in self._followed:
            node = FollowedNode(parts, random, records, reporter=reporter, peers=self._newest, archive=archive)
            self._parts[number] = parts
        else:
            config, signer, opener, verify, _ = parts
            node = Node(config, signer, random=random, opener=opener, verify=verify, records=records, archive=archive)
        if reporter is None:
            return node
        before = self._newest.get(node.agent_id)
        self._newest[node.agent_id] = node
        if isinstance(before, FollowedNode) and before.follower.step is None and before.follower.journal == records:
            reporter.check(Finding.RESTART, check_restart, before, node)
        return node

    def planned_waits(self) -> Iterator[tuple[int, int, Wait]]:
        """Yield the time, the node and the request of each wait during the load."""
        for number in self._followed if self._plan.waits else ():
            random, at = self._stream("waits", number), 0
            while (at := at + random.randint(*WAITS_APART_NS)) < self._plan.load_ns:
                yield at, number, random.choice((CatchUpWithPeers(), HandOver()))

    def finish(self, running: Sequence[int], now: Instant) -> None:
        """Check the correct nodes among `running`, and drill a copy of one of them."""
        for number in running:
            if reporter := self._reporters.get(number):
                reporter.check(Finding.INDEX, check_indexes, self._node(number))
        followed = [number for number in self._followed if number in running]
        for number in followed:
            node, reporter = self._node(number), self._reporters[number]
            reporter.check(Finding.INDEX, check_heads, node.replica, self._stream("heads", number))
            reporter.check(Finding.RESTART, check_compaction, node, self._parts[number])
        for number in followed[:1]:
            node = self._node(number)
            if isinstance(node, FollowedNode) and not self._reporters[number].has_failed:
                drills = drills_of(self._plan.campaign, self._plan.seed)
                run_drills(drills, node, self._parts[number], self._signers, now, self._stream("drills"))

    def _node(self, number: int) -> Node:
        return self._newest[self._signers[number].agent_id]
