"""A wait for the peers ends only when it is true (`convergence`).  The drill `waits` shows that it does end."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from checkers.service.audit import Finding
from harness.backends.simulator.audit.broken import require
from harness.backends.simulator.audit.step import Rule, Step
from knhk_mesh.effects import Reply
from knhk_mesh.identity import AgentId
from knhk_mesh.node import Node
from knhk_mesh.requests import CatchUpWithPeers, Converged, Wait


class _Debt(NamedTuple):
    """`holder` must have accepted `commits` when the wait ends, if it counts the process `peer`."""

    peer: Node
    holder: Node
    commits: list[bytes]


class Waits(Rule):
    """`peers` has the newest process of each correct node.  A peer that restarts during a wait is not judged."""

    finding = Finding.EARLY_WAIT

    def __init__(self, node: Node, peers: Mapping[AgentId, Node]) -> None:
        super().__init__(node)
        self._peers = peers
        self._open: dict[int, list[_Debt]] = {}

    def after_request(self, step: Step) -> None:
        if not isinstance(step.command, Wait):
            return
        node = self.node
        peers = [peer for peer in self._peers.values() if peer is not node]
        if isinstance(step.command, CatchUpWithPeers):
            self._open[step.request] = [_Debt(peer, node, list(peer.replica.log.frontier)) for peer in peers]
        elif own := [head.id for head in node.replica.log.heads.values() if head.author == node.agent_id]:
            self._open[step.request] = [_Debt(peer, peer, own) for peer in peers]
        self.after_step(step)

    def after_step(self, step: Step) -> None:
        for reply in step.made if self._open else ():
            if type(reply) is Reply and reply.request in self._open:
                debts = self._open.pop(reply.request)
                if isinstance(reply.result, Converged):
                    self._check_end(debts, reply.result)

    def _check_end(self, debts: list[_Debt], result: Converged) -> None:
        registry, discovery = self.node.registry, self.node.discovery
        members = {peer.agent_id for peer in registry.get_all_peers()}
        if discovery is not None:
            members = {member for member in members if not discovery.has_left(member)}
        require(not any(map(registry.is_selectable, result.skipped)), "a wait skips no live peer")
        require(members.issuperset(result.skipped), "a wait names only members as skipped")
        counted = members.difference(result.skipped)
        if members and discovery is None:  # with discovery, the only peer that counts may have left since
            require(counted, "a wait ends only after a peer has answered")
        for peer, holder, commits in debts:
            if peer.agent_id in counted and self._peers[peer.agent_id] is peer:
                is_settled = all(commit in holder.replica.log.accepted for commit in commits)
                rule = "a hand-over ends when the peers have the node's writes"
                if holder is self.node:
                    rule = "a wait to catch up ends when the node has what its peers had"
                require(is_settled, rule)
