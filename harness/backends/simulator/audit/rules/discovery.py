"""A node greets its peers in turn, and exchanges the records that one of them lacks (`discovery`)."""

from __future__ import annotations

from checkers.service.audit import Finding
from harness.backends.simulator.audit.broken import expect, require
from harness.backends.simulator.audit.step import Rule, Step
from knhk_mesh.config import HELLO_ROUNDS, SILENT_ROUNDS
from knhk_mesh.discovery.exchange import HELLOS_MIN
from knhk_mesh.formats.frames import RECORDS_MAX, Hello, Known, Peers
from knhk_mesh.formats.peer_records import FINGERPRINT_BYTES, PeerRecord
from knhk_mesh.identity import AgentId
from knhk_mesh.node import Node


class Greetings(Rule):
    """Only for a node with discovery."""

    finding = Finding.DISCOVERY
    frame_kinds = (Hello, Known, Peers)

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        assert node.discovery is not None
        self._discovery, self._table = node.discovery, node.discovery.table
        self._rounds = 0
        self._greeted: dict[AgentId, int] = {}  # the round of the last hello
        self._differing: set[AgentId] = set()

    def forget(self, peer: AgentId) -> None:
        self._differing.discard(peer)

    def after_start(self, step: Step) -> None:
        self._check_announcement(step, has_left=False)

    def after_leave(self, step: Step) -> None:
        if step.made or not self._table.records[self.node.agent_id].left:
            self._check_announcement(step, has_left=True)

    def _check_announcement(self, step: Step, *, has_left: bool) -> None:
        record = self._table.records[self.node.agent_id]
        expect(record.left, has_left, "a node's own record says whether it has left")
        informed = {peer for peer, hello in step.frames(Hello) if hello.record == record}
        expect(informed, self._discovery.routes.keys(), "a node sends its new record to all peers")

    def after_gossip_timer(self, step: Step) -> None:
        routes, hellos = self._discovery.routes, step.frames(Hello)
        count = min(len(routes), max(HELLOS_MIN, -(-len(routes) // HELLO_ROUNDS)))
        expect(len({peer for peer, _ in hellos}), count, "a round greets its share of the peers")
        self._rounds += 1
        self._greeted = {peer: self._greeted.get(peer, self._rounds) for peer in routes}
        for peer, hello in hellos:
            self._greeted[peer] = self._rounds
            expect(hello.table_digest, self._table.digest(), "a hello has the digest of the peer table")
        is_in_turn = all(self._rounds - last < SILENT_ROUNDS for last in self._greeted.values())
        require(is_in_turn, "each peer is greeted within the peer timeout")

        asked = [peer for peer, _ in step.frames(Known)]
        rule = "a round asks one peer with another table for its records"
        expect(len(asked), int(bool(self._differing) and not step.was_stalled), rule)
        require(self._differing.issuperset(asked), rule)
        self._differing.clear()

    def after_taken(self, step: Step) -> None:
        frame = step.frame
        if isinstance(frame, Known):
            self._check_answer(step, frame)
        elif isinstance(frame, Peers):
            self._check_kept(step, frame.records)
        elif isinstance(frame, Hello):
            self._check_kept(step, [frame.record])
            is_member = step.peer in self._discovery.routes and not self._discovery.has_left(step.peer)
            if is_member and frame.table_digest != self._table.digest():
                self._differing.add(step.peer)

    def _check_answer(self, step: Step, frame: Known) -> None:
        data = frame.fingerprints
        known = {data[at : at + FINGERPRINT_BYTES] for at in range(0, len(data), FINGERPRINT_BYTES)}
        records = self._table.records
        lacked = [agent for agent in self._table._fingerprints if records[agent].fingerprint() not in known]
        expected = [] if step.refused or not lacked else [lacked[:RECORDS_MAX]]
        found = [[record.agent for record in answer.records] for _, answer in step.frames(Peers)]
        expect(found, expected, "a peer gets the records that it lacks")

    def _check_kept(self, step: Step, records: list[PeerRecord]) -> None:
        for record in records if not step.refused else ():
            kept = self._table.records.get(record.agent) or self.node._authors.former.get(record.agent)
            require(kept is not None and kept.version >= record.version, "a node keeps the newest valid record")
