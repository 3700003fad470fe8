"""A silent peer is dialled ever more rarely and is then forgotten, and a hello brings it back (`discovery/absence`)."""

from __future__ import annotations

from checkers.service.audit import Finding
from harness.backends.simulator.audit.broken import at_most, require
from harness.backends.simulator.audit.step import Rule, Step
from knhk_mesh.config import HELLO_ROUNDS, MILLISECOND
from knhk_mesh.discovery.absence import VISITS_MAX
from knhk_mesh.discovery.exchange import LONG_SILENT_MS
from knhk_mesh.formats.frames import Hello, Peers
from knhk_mesh.identity import AgentId
from knhk_mesh.node import Node


class SilentPeers(Rule):
    """Only for a node with discovery."""

    finding = Finding.DISCOVERY
    frame_kinds = (Peers,)

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        assert node.discovery is not None and self.config.discovery is not None
        self._discovery, self._table = node.discovery, node.discovery.table
        self._configured = {peer.agent_id for peer in (*self.config.peers, *self.config.discovery.seeds)}
        self._absent_after_ns = self.config.absent_after_ns
        self._forget_after_ns = max(self.config.forget_after_ns, self._absent_after_ns)
        self._heard: dict[AgentId, int] = {}
        self._last_news: dict[AgentId, int] = {}  # the last frame of the peer, or the last report of one
        self._forgotten: list[AgentId] = []  # in this step
        self._rounds = 0

    def forget(self, peer: AgentId) -> None:
        self._forgotten.append(peer)

    def after_start(self, step: Step) -> None:
        self._last_news = dict.fromkeys(self._table.records, step.now)

    def after_frame(self, step: Step) -> None:
        frame, peer = step.frame, step.peer
        if step.is_taken:
            self._heard[peer] = self._last_news[peer] = step.now
        if not isinstance(frame, Hello):
            return
        self._last_news[frame.record.agent] = step.now
        if frame.record.agent != peer or step.refused.keys() - {"stranger"}:
            return
        known = self._table.records.get(peer) or self.node._authors.former.get(peer)
        if known == frame.record and not known.left:
            is_back = step.is_taken and peer in self._discovery.routes and peer not in self._discovery.absence.absent
            require(is_back, "a hello brings an absent or forgotten peer back")

    def after_taken(self, step: Step) -> None:
        assert isinstance(step.frame, Peers)
        silences = [*step.frame.silent_ms, *[0] * len(step.frame.records)]
        for record, silent_ms in zip(step.frame.records, silences, strict=False):
            reported = step.now - silent_ms * MILLISECOND
            self._last_news[record.agent] = max(self._last_news.get(record.agent, reported), reported)

    def after_step(self, step: Step) -> None:
        for _, frame in step.frames(Peers) if step.sent else ():
            for record, silent_ms in zip(frame.records, frame.silent_ms, strict=True):
                if record.agent != self.node.agent_id:
                    known_ms = (step.now - self._last_news.get(record.agent, step.now)) // MILLISECOND
                    at_most(
                        min(known_ms, LONG_SILENT_MS), silent_ms, "a record is passed on with its peer's whole silence"
                    )

    def after_gossip_timer(self, step: Step) -> None:
        for peer in self._forgotten:
            require(peer not in self._configured, "a seed or a voter is never forgotten")
            if peer in self._heard and not self._table.crowding:
                at_most(self._forget_after_ns, step.now - self._heard[peer], "a peer is not forgotten early")
        self._forgotten.clear()
        self._rounds += 1
        if self._rounds % HELLO_ROUNDS == 0:
            self._check_silent(step.now)

    def _check_silent(self, now: int) -> None:
        hears_a_peer = bool(self.node.registry.heard_since(now - self.config.peer_timeout_ns))
        visited = 0
        for peer, record in self._table.records.items():
            if peer == self.node.agent_id:
                continue
            silence, is_dialled = now - self._last_news[peer], peer in self._discovery.routes
            if peer in self._configured:
                require(is_dialled or record.left, "a seed or a voter is always dialled")
            elif silence >= self._absent_after_ns:
                visited += is_dialled
                require(not self._table.is_shared(peer), "the record of an absent peer is not passed on")
                require(silence < self._forget_after_ns or not hears_a_peer, "a long silent peer is forgotten")
        at_most(visited, VISITS_MAX, "few absent peers are dialled at once")
