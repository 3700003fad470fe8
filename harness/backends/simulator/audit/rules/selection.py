"""Each strategy gives its share of a gossip round to near peers (`topology/manager`)."""

from __future__ import annotations

import math
from statistics import fmean

from checkers.service.audit import Finding
from harness.backends.simulator.audit.broken import Broken, expect, require
from harness.backends.simulator.audit.step import Rule, Step
from knhk_mesh.formats.frames import Push
from knhk_mesh.identity import AgentId
from knhk_mesh.node import Node
from knhk_mesh.topology.manager import LIKENESS, SPREAD_MAX

CLUSTERS_MAX = 8
ROUNDING = 1e-9


class Selection(Rule):
    finding = Finding.SELECTION

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self._near: set[AgentId] = set()
        self._clusters: list[set[AgentId]] = []
        self._next_rebalance = 0

    def forget(self, peer: AgentId) -> None:
        self._near.discard(peer)

    def after_gossip_timer(self, step: Step) -> None:
        if not step.is_round:
            return
        config, registry, picked = self.config, self.node.registry, self.node.gossip.last_round
        count = min(config.fanout, registry.selectable_count())
        expect((len(picked), len(set(picked))), (count, count), "a round selects `fanout` different peers, or all")
        require(all(map(registry.is_selectable, picked)), "a round selects only selectable peers")
        expect([peer for peer, _ in step.frames(Push)][:count], picked, "a round pushes to the selected peers")
        if config.strategy == "random":
            return
        near = self._near
        if config.strategy == "region":
            near = {peer.agent_id for peer in registry.get_all_peers() if peer.region == config.region}
        places = min(self._near_places(), sum(map(registry.is_selectable, near)))
        found = len(near.intersection(picked))
        if found < places:
            raise Broken("near peers get their places in a round", f"{found} of {places} under {config.strategy}")

    def _near_places(self) -> int:
        fanout = self.config.fanout
        share = round(fanout * 4 / 5) if self.config.strategy == "hybrid" else fanout
        return max(1, min(share, fanout - 1))

    def after_probe_timer(self, step: Step) -> None:
        topology, registry = self.node.topology, self.node.registry
        if step.now < self._next_rebalance or not topology._round_trips:
            require(not step.events("rebalanced"), "the peers are clustered once in each rebalance interval")
            return
        self._next_rebalance = step.now + self.config.rebalance_interval_ns
        clusters = [set(cluster) for cluster in topology.cluster_by_latency()]
        self._check_clusters(clusters)
        expect(len(step.events("rebalanced")), int(clusters != self._clusters), "new clusters are reported")
        self._clusters, self._near = clusters, set()
        for cluster in clusters:
            if sum(map(registry.is_selectable, self._near)) <= 2 * self.config.faulty:
                self._near |= cluster
        rule = "the near set is the nearest clusters, up to 2f + 1 selectable peers"
        expect(topology._near._places.keys(), self._near, rule)

    def _check_clusters(self, clusters: list[set[AgentId]]) -> None:
        topology, peers = self.node.topology, self.node.registry.get_all_peers()
        clustered = sorted(peer for cluster in clusters for peer in cluster)
        expect(clustered, sorted(peer.agent_id for peer in peers), "each peer is in one cluster")
        require(all(clusters), "no cluster is empty")
        if unmeasured := set(clustered) - topology._round_trips.keys():
            expect(clusters[-1], unmeasured, "the peers without a round trip are the last cluster")
            clusters = clusters[:-1]
        for peer in peers:
            if peer.agent_id not in unmeasured:
                mean_ms = topology.round_trip(peer.agent_id) / 1e6
                expect(peer.latency_ms, mean_ms, "a peer's latency is its mean round trip")
        groups = [sorted(math.log(max(1, topology.round_trip(peer))) for peer in cluster) for cluster in clusters]
        values = [value for group in groups for value in group]
        require(values == sorted(values), "the clusters ascend by their round trips")
        allowed = max(SPREAD_MAX * _spread(values), len(values) * LIKENESS**2)
        inside = sum(map(_spread, groups))
        require(inside <= allowed + ROUNDING or len(groups) == CLUSTERS_MAX, "the peers of a cluster are equally near")
        for place in range(len(groups) - 1):
            left, right = groups[place : place + 2]
            joined = inside - _spread(left) - _spread(right) + _spread(left + right)
            require(joined > allowed - ROUNDING, "peers that are equally near are in one cluster")


def _spread(values: list[float]) -> float:
    mean = fmean(values)
    return sum((value - mean) ** 2 for value in values)
