"""The topology manager: measures the distance to each peer, and selects the peers of each gossip round.

Probes measure the round trips to all peers (`partition`, `probe_sample`): this node measures the time until its nonce
comes back.  It never uses a distance that a peer claims (docs/specification 23).  In every rebalance interval, the
logarithms of the mean round trips are clustered in one dimension (`kmeans1d`, which is exact: Grønlund et al., arXiv
1701.07204).  Within a cluster, peers count as equally near (26).

    strategy    near places                                   other places
    random      none                                          all k, uniform over all peers
    nearest     k - 1, but 1 if k is 1                        uniform over the peers not selected yet
    hybrid      four fifths of k, but 1 if k is 1             uniform over the peers not selected yet
    region      k - 1 of this node's region, but 1 if k is 1  uniform over the peers not selected yet

**Against eclipse attacks** (the aim is from Basalt, arXiv 2102.04063).  The *near set* is the nearest clusters, joined
until they have at least 2f + 1 selectable peers, or all peers.  Its places are filled uniformly.  Even if f Byzantine
nodes are the nearest peers, they are at most f of at least 2f + 1.  The number of frames that a peer sends has no
effect.

**The bound** on the expected share of Byzantine nodes in the selection, in a mesh of n nodes whose peers are all
selectable.  Let N = n - 1.  Let m of the k places be near, s the size of the near set, and g the number of Byzantine
nodes in it; m is at most s.  The near places are m draws from s without replacement (hypergeometric), with m g / s
Byzantine nodes on average.  The others are k - m such draws from the N - m remaining peers, of which f - m g / s are
Byzantine on average.  Together

    m g / s  +  (k - m) (f - m g / s) / (N - m)

This grows with g and falls with s, because k - m is at most N - m.  So it is greatest for g = f and s = 2f + 1 (or N,
if that is less).  Divided by k, this is the bound: f / N without near places, and never above f / (2f + 1), which is
below one half.  For "region", s is the number of peers in the region, which the configuration decides, and g is the
lesser of f and s.  A region may have only Byzantine nodes; then they get all places but the last.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from itertools import groupby

import kmeans1d

from knhk_mesh.config import STRATEGIES
from knhk_mesh.effects import Event, RandomSource
from knhk_mesh.identity import AgentId
from knhk_mesh.peer_registry.registry import PeerRegistry
from knhk_mesh.peer_registry.selection import PeerInfo, ShuffledPeers
from knhk_mesh.topology.round_trips import RoundTripReport, RoundTrips

SPREAD_MAX = 0.02
"""The share of the variance that may remain inside the clusters.

With 0.1, peers at 40 and 150 ms would still be joined.
"""

LIKENESS = 0.1
"""Round trips that differ by less than a tenth count as equal.  Otherwise jitter alone would create clusters."""

NANOSECONDS_A_MS = 1e6


class TopologyManager:
    """Selects the peers of `registry` for each gossip round, depending on `strategy` and the measured round trips.

    `faulty` is f, the greatest number of Byzantine nodes that the mesh tolerates.  Times are monotonic ns.
    Raises ValueError, with the argument's name, for an unknown strategy and for numbers out of range.
    """

    def __init__(
        self,
        registry: PeerRegistry,
        *,
        random: RandomSource,
        faulty: int,
        strategy: str,
        region: str,
        rebalance_interval_ns: int,
        clusters_max: int = 8,
    ) -> None:
        _require(faulty >= 0, "faulty: not negative")
        _require(strategy in STRATEGIES, f"strategy: one of {', '.join(STRATEGIES)}")
        _require(rebalance_interval_ns >= 1, "rebalance_interval_ns: at least 1")
        _require(clusters_max >= 1, "clusters_max: at least 1")
        self._registry = registry
        self._faulty = faulty
        self._strategy = strategy
        self._region = region
        self._interval_ns = rebalance_interval_ns
        self._clusters_max = clusters_max
        self._round_trips: dict[AgentId, RoundTrips] = {}
        self._near = ShuffledPeers(random)
        self._clusters: list[frozenset[AgentId]] = []
        self._next_rebalance = 0

    def measured(self, peer: AgentId, round_trip_ns: int, now: int) -> None:
        """Store the round trip of a probe that came back from `peer`."""
        found = self._round_trips.get(peer)
        if found is None:
            found = self._round_trips[peer] = RoundTrips()
        found.add(round_trip_ns)

    def forget_peer(self, peer: AgentId) -> None:
        self._round_trips.pop(peer, None)
        if peer in self._near:
            self._near.remove(peer)

    def round_trip(self, peer: AgentId) -> int:
        """The mean round trip to `peer` in ns, or 0 if none was measured."""
        found = self._round_trips.get(peer)
        return found.mean_ns if found is not None else 0

    def measure_latency(self) -> dict[AgentId, RoundTripReport]:
        """The round trip statistics of every measured peer."""
        return {peer: found.report() for peer, found in self._round_trips.items()}

    def cluster_by_latency(self) -> list[list[AgentId]]:
        """The peers in clusters of similar round trips, nearest first.

        Peers without a measurement are the last cluster.
        """
        peers = [peer.agent_id for peer in self._registry.get_all_peers()]
        measured = sorted((self._round_trips[one].mean_ns, one) for one in peers if one in self._round_trips)
        clusters = _clusters([math.log(max(1, mean)) for mean, _ in measured], self._clusters_max)
        numbered = zip(clusters, (peer for _, peer in measured), strict=True)
        found = [[peer for _, peer in group] for _, group in groupby(numbered, key=lambda one: one[0])]
        unmeasured = [one for one in peers if one not in self._round_trips]
        return [*found, unmeasured] if unmeasured else found

    def rebalance_topology(self, now: int) -> list[Event]:
        """If the interval has passed, cluster the peers again by their round trips, and choose the near peers.

        Returns an event if the clusters have changed.
        """
        if now < self._next_rebalance or not self._round_trips:
            return []
        self._next_rebalance = now + self._interval_ns
        clusters = self.cluster_by_latency()
        for peer, found in self._round_trips.items():
            if self._registry.get_peer(peer) is not None:
                self._registry.update_latency(peer, found.mean_ns / NANOSECONDS_A_MS)
        self._choose_near(clusters)
        # Compare as sets, because the order within a cluster changes with every measurement.
        unordered = [frozenset(cluster) for cluster in clusters]
        if unordered == self._clusters:
            return []
        self._clusters = unordered
        return [Event("rebalanced", {"clusters": [len(one) for one in clusters], "near": len(self._near)})]

    def _choose_near(self, clusters: Sequence[Sequence[AgentId]]) -> None:
        """Choose the near set: the nearest clusters, joined until they have 2f + 1 selectable peers.

        Peers that are not selectable now stay in the set but do not count.  Otherwise Byzantine nodes could be the
        majority.
        """
        chosen: list[AgentId] = []
        selectable = 0
        for cluster in clusters:
            if selectable >= 2 * self._faulty + 1:
                break
            chosen += cluster
            selectable += sum(self._registry.is_selectable(one) for one in cluster)
        wanted = frozenset(chosen)
        for peer in self._registry.get_all_peers():
            if (peer.agent_id in wanted) != (peer.agent_id in self._near):
                if peer.agent_id in wanted:
                    self._near.add(peer)
                else:
                    self._near.remove(peer.agent_id)

    def select_peers(self, k: int) -> list[PeerInfo]:
        """The peers for a gossip round: min(k, selectable) distinct ones.  Takes O(k).

        The strategy decides how many of them are near, or in this node's region.  The others are chosen uniformly.
        """
        registry = self._registry
        near_places = _near_places(self._strategy, k)
        if self._strategy == "region":
            near = registry.get_peers_by_region(self._region, near_places)
        else:
            near = self._sample_near(near_places)
        taken = {peer.agent_id for peer in near}
        # k uniform draws have at least k - len(near) peers that are not near, and these are uniform among the others.
        rest = [peer for peer in registry.get_random_peers(k) if peer.agent_id not in taken]
        return near + rest[: k - len(near)]

    def _sample_near(self, count: int) -> list[PeerInfo]:
        """Up to `count` selectable peers of the near set, chosen uniformly.  Empty before the first measurement.

        Peers that are not selectable are skipped, and more are drawn instead.  This takes O(count) while a fixed share
        of the set is selectable, and the choice stays uniform.
        """
        drawn = count
        while True:
            found = [peer for peer in self._near.sample(drawn) if self._registry.is_selectable(peer.agent_id)]
            if len(found) >= count or drawn >= len(self._near):
                return found[:count]
            drawn *= 2


def _near_places(strategy: str, k: int) -> int:
    """How many of the k peers for a gossip round are chosen from the near ones.  Raises ValueError for a negative k."""
    _require(k >= 0, f"k: not negative, got {k}")
    if strategy == "random":
        return 0
    if k <= 1:
        return k
    return min(max(1, (4 * k + 2) // 5), k - 1) if strategy == "hybrid" else k - 1


def _clusters(values: Sequence[float], clusters_max: int) -> list[int]:
    """Group `values`, which ascend, into clusters.  Returns the index of each value's cluster.

    Uses the fewest clusters, at most `clusters_max`, inside which the values are similar.  Similar means at most the
    share SPREAD_MAX of the whole variance, or a standard deviation of at most LIKENESS.
    """
    if not values:
        return []
    allowed = max(SPREAD_MAX * _spread(values), len(values) * LIKENESS**2)
    for count in range(1, min(clusters_max, len(values)) + 1):
        found = kmeans1d.cluster(values, count)
        inside = sum(
            _spread([v for v, one in zip(values, found.clusters, strict=True) if one == c]) for c in range(count)
        )
        if inside <= allowed:
            break
    return list(found.clusters)


def _spread(values: Sequence[float]) -> float:
    """The sum of the squared differences from the mean."""
    if not values:
        return 0.0
    mean = sum(values) / len(values)
    return sum((value - mean) ** 2 for value in values)


def _require(holds: bool, rule: str) -> None:
    if not holds:
        raise ValueError(rule)
