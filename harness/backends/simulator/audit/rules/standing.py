"""A peer's score, its dormancy and its dialling follow from its frames and from the time (`peer_registry`)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from checkers.service.audit import Finding
from harness.backends.simulator.audit.broken import Broken, at_most, expect, require
from harness.backends.simulator.audit.rules.bucket import SECOND
from harness.backends.simulator.audit.step import Rule, Step
from knhk_mesh.formats.frames import Push
from knhk_mesh.identity import AgentId
from knhk_mesh.node import Node
from knhk_mesh.peer_registry.dialling import DIAL_BACKOFF_MIN_NS
from knhk_mesh.peer_registry.registry import REPUTATION_RECOVERY_PER_S
from knhk_mesh.peer_registry.selection import NEVER, REPUTATION_MAX, PeerInfo
from knhk_mesh.security.validator import CHARGE_BAD_COMMIT, CHARGE_BAD_FRAME

THRESHOLD = 500
BAD_FRAMES = ("oversized", "garbage", "layout")
NO_ERRORS = ("commit-throttled", "vote-throttled", "vote-epoch", "record-limit")
EARLY_COMMITS = ("commit-stranger", "commit-proof")
"""With discovery, these are no errors: a commit can arrive before the peer record that it needs."""


class _Score(NamedTuple):
    value: int
    at: int


class _Dial(NamedTuple):
    due: int
    backoff: int


class Standing(Rule):
    finding = Finding.STANDING

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self._timeout_ns = self.config.peer_timeout_ns
        self._heard: dict[AgentId, int] = {}
        self._found: dict[AgentId, int] = {}  # the start, or the first round with this peer
        self._scores: dict[AgentId, _Score | None] = {}  # after the last charge; None until the next round if unknown
        self._dials: dict[AgentId, _Dial | None] = {}  # of dormant peers; None after a bad score or an absence
        self._had_waiting_commits = False

    def forget(self, peer: AgentId) -> None:
        for by_peer in (self._heard, self._found, self._scores, self._dials):
            by_peer.pop(peer, None)

    def after_start(self, step: Step) -> None:
        self._found = {peer.agent_id: step.now for peer in self.node.registry.get_all_peers()}

    def after_frame(self, step: Step) -> None:
        if step.is_taken:
            self._heard[step.peer] = step.now
            if self._dials:
                self._dials.pop(step.peer, None)
        if step.refused:
            self._check_charge(step)
        if step.verified:
            self._had_waiting_commits = len(self.node.replica.pending) > 0

    def _check_charge(self, step: Step) -> None:
        peer = self.node.registry.get_peer(step.peer)
        if "stranger" in step.refused or "shunned" in step.refused:
            expect("stranger" in step.refused, peer is None, "a stranger is a sender that is not registered")
            require(not self.node.registry.admits(step.peer), "a peer in good standing is heard")
        charge = self._charge(step.refused)
        if not charge or peer is None:
            return
        if self._had_waiting_commits and step.verified:  # the invalid commit may have come from another peer
            self._scores = {other.agent_id: None for other in self.node.registry.get_all_peers()}
            return
        self._check_score(step.now, peer, charge, "an error costs its sender the documented score")
        self._scores[step.peer] = _Score(peer.reputation, step.now)

    def _charge(self, refused: Mapping[str, int]) -> int:
        charge = 0
        for reason, count in refused.items():
            is_error = reason not in NO_ERRORS and (self.node.discovery is None or reason not in EARLY_COMMITS)
            if reason in BAD_FRAMES:
                charge += count * CHARGE_BAD_FRAME
            elif is_error and reason.startswith(("commit-", "vote-", "record-")):
                charge += count * CHARGE_BAD_COMMIT
        return charge

    def _check_score(self, now: int, peer: PeerInfo, charge: int, rule: str) -> None:
        score = self._scores.get(peer.agent_id, _Score(REPUTATION_MAX, now))
        if peer.agent_id in self.node.replica.log.proofs:
            expect(peer.reputation, 0, "a proven peer has no score")
        elif score is not None:
            recovered = score.value + (now - score.at) * REPUTATION_RECOVERY_PER_S // SECOND
            # The node may have had the fraction of a point at the last charge.
            least, most = (max(0, min(REPUTATION_MAX, value) - charge) for value in (recovered, recovered + 1))
            if not least <= peer.reputation <= most:
                raise Broken(rule, f"found {peer.reputation}, expected {least}")

    def after_gossip_timer(self, step: Step) -> None:
        if not step.is_round:
            return
        node, registry, now = self.node, self.node.registry, step.now
        suspected, live = [], []
        for peer in registry.get_all_peers():
            agent = peer.agent_id
            is_proven = agent in node.replica.log.proofs
            if is_proven or agent in self._scores or peer.reputation != REPUTATION_MAX:
                self._check_score(now, peer, 0, "a score recovers at its rate")
                self._scores[agent] = self._scores.get(agent) or _Score(peer.reputation, now)
            has_left = node.discovery is not None and node.discovery.has_left(agent)
            is_admitted = peer.reputation >= THRESHOLD and not has_left
            heard = self._heard.get(agent, NEVER)
            silent_since = self._found.setdefault(agent, now) if heard == NEVER else heard
            is_dormant = now - silent_since >= self._timeout_ns
            expect(peer.last_seen, heard, "a node knows when it has last heard a peer")
            expect(registry.admits(agent), is_admitted, "a peer is admitted while its score is good")
            rule = "an admitted peer is selectable until it is silent for the peer timeout"
            expect(registry.is_selectable(agent), is_admitted and not is_dormant, rule)
            if is_dormant:
                self._note_dormant(now, agent, is_admitted)
            if peer.reputation < THRESHOLD and not is_proven:
                suspected.append(agent)
            if heard != NEVER and not is_dormant and not has_left:
                live.append(agent)
        expect(registry.suspected(), sorted(suspected), "the suspected peers are those with a bad score")
        require(not registry.changes, "each suspicion is reported")
        expect(registry.heard_since(now - self._timeout_ns), live, "the live peers are those heard within the timeout")
        self._check_dials(step)

    def _note_dormant(self, now: int, agent: AgentId, is_admitted: bool) -> None:
        is_absent = self.node.discovery is not None and agent in self.node.discovery.absence.absent
        if is_absent or not is_admitted:
            self._dials[agent] = None
        elif agent not in self._dials:
            self._dials[agent] = self._dial(now, DIAL_BACKOFF_MIN_NS)

    def _dial(self, now: int, backoff: int) -> _Dial:
        backoff = min(backoff, self.config.dial_backoff_max_ns)
        return _Dial(now + backoff, backoff)

    def _check_dials(self, step: Step) -> None:
        root, picked = self.node.replica.log.root(), self.node.gossip.last_round
        dialled = [peer for peer, push in step.frames(Push) if push.root == root][len(picked) :]
        at_most(len(dialled), self.config.dials_per_round_max, "a round dials few silent peers")
        for peer in dialled:
            require(peer in self._dials and self.node.registry.admits(peer), "only admitted, silent peers are dialled")
            if dial := self._dials[peer]:
                require(dial.due <= step.now, "the wait between two dials doubles up to its limit")
                self._dials[peer] = self._dial(step.now, 2 * dial.backoff)
        if len(dialled) < self.config.dials_per_round_max:
            is_due = any(dial.due <= step.now for dial in self._dials.values() if dial)
            require(not is_due, "a silent peer is dialled when its wait is over")
