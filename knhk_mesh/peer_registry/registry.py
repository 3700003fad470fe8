"""The peer registry: which peers this node talks to, and which it may select.  Resolves specification defects 22 to 27.

Three independent facts decide about a peer:

    reputation     a local score in thousandths that recovers with time, and proofs, which are permanent. Only the
                   reputation decides whether the node accepts the peer's frames (24, 25).
    reachability   a peer that was silent for too long is *dormant*. It is not selected, but dialled with limited
                   backoff. Its first frame wakes it (11).
    latency        orders the peers, and excludes none.

A peer is selectable if its reputation is good and it is not dormant, whatever the strategy (23).  The quorum does not
depend on any of this (6).

Selecting k of n peers takes O(k), without a walk over n (27).  `selection` has the uniform choice.  The nearest peers
are the first k of a sorted list.  Peers of equal latency are in random order, because an attacker can choose its id and
the time when it joins.  A measured latency below the floor counts as the floor, so an impossible round trip gains
nothing.  `topology` decides how many places are for near peers.

Most nodes never ask for the nearest peers or for a region.  So these two indexes are built when they are first needed.
"""

from __future__ import annotations

import heapq
import math
from typing import Any

import msgspec
from sortedcontainers import SortedList

from knhk_mesh.effects import RandomSource
from knhk_mesh.errors import MeshError
from knhk_mesh.identity import AGENT_ID_BYTES, AgentId
from knhk_mesh.peer_registry.dialling import DialQueue
from knhk_mesh.peer_registry.selection import NEVER, REPUTATION_MAX, PeerInfo, ShuffledPeers

REPUTATION_RECOVERY_PER_S = 10
"""Thousandths of the score that a peer regains each second."""

PEERS_MAX = 100_000

_RECOVERY_NS = 1_000_000_000 // REPUTATION_RECOVERY_PER_S


class PeerRejected(MeshError):
    """A peer that cannot be registered, or an impossible measurement.  The message names the field."""


class UnknownPeer(MeshError):
    """An agent id that was never registered."""


class PeerRegistry:
    """The peers that node `self_id` knows, and which of them it may select for gossip.

    Times are monotonic nanoseconds from the caller.  A peer counts as active for `active_timeout_ns` after its last
    frame.  A peer with a score below `reputation_threshold` is ignored.  `latency_floor_ms` is the least possible round
    trip.
    """

    def __init__(
        self,
        self_id: AgentId,
        *,
        random: RandomSource,
        active_timeout_ns: int = 30_000_000_000,
        reputation_threshold: int = 500,
        dial_backoff_max_ns: int = 500_000_000,
        latency_floor_ms: float = 0.0,
        peers_max: int = PEERS_MAX,
    ) -> None:
        _require(len(self_id) == AGENT_ID_BYTES, f"self_id: {AGENT_ID_BYTES} bytes")
        _require(active_timeout_ns > 0, "active_timeout_ns: above 0")
        _require(0 <= reputation_threshold <= REPUTATION_MAX, "reputation_threshold: 0 to 1000")
        _require(dial_backoff_max_ns > 0, "dial_backoff_max_ns: above 0")
        _require(0 <= latency_floor_ms < math.inf, "latency_floor_ms: finite, not negative")
        self.self_id = self_id
        self._random = random
        self._active_timeout_ns = active_timeout_ns
        self._threshold = reputation_threshold
        self._latency_floor_ms = latency_floor_ms
        self._peers_max = peers_max
        self._peers: dict[AgentId, PeerInfo] = {}
        self._proven: set[AgentId] = set()
        self._left: set[AgentId] = set()
        self.changes: list[
            tuple[AgentId, bool, int]
        ] = []  # (peer, whether it is suspected, its score); the node reads and clears the list
        self._suspected: set[AgentId] = set()
        self._penalised: dict[AgentId, int] = {}  # peer -> time until which the recovery has been added
        self._selectable = ShuffledPeers(random)
        self._regions: dict[str, ShuffledPeers] | None = None
        self._nearest: Any = None  # a SortedList of (latency_ms, random number, agent_id)
        self._lots: dict[AgentId, float] = {}
        # (a time at or before the peer's last frame, peer) of each awake peer.  So pruning only examines silent peers.
        self._watched: list[tuple[int, AgentId]] = []
        self._unwatched: list[PeerInfo] = []  # registered without a frame, and not yet found by a pruning
        self._dormant = DialQueue(backoff_max_ns=dial_backoff_max_ns)

    # Members

    def register_peer(self, peer: PeerInfo) -> None:
        """Register a copy of `peer`.  For a known peer, only the address is updated.

        The peer can be selected at once if its reputation is good.  Raises PeerRejected for this node itself, an id
        that is not the public key, invalid values, and a full registry.
        """
        self._check(peer)
        known = self._peers.get(peer.agent_id)
        if known is not None:
            known.addr = peer.addr
            return
        if len(self._peers) >= self._peers_max:
            raise PeerRejected(f"registry: full, with {self._peers_max} peers")
        agent_id, own = peer.agent_id, msgspec.structs.replace(peer)
        if own.latency_ms < self._latency_floor_ms:
            own.latency_ms = self._latency_floor_ms
        if agent_id in self._proven:
            own.reputation = 0
        elif own.reputation < REPUTATION_MAX:
            self._penalised[agent_id] = NEVER
        self._peers[agent_id] = own
        self._lots[agent_id] = self._random.random()
        if own.last_seen == NEVER:
            self._unwatched.append(own)
        else:
            heapq.heappush(self._watched, (own.last_seen, agent_id))
        if own.reputation == REPUTATION_MAX:
            self._make_selectable(own)
        else:
            self._settle(own)

    def set_left(self, agent_id: AgentId, left: bool) -> None:
        """Store whether the peer has left.  Such a peer is not selected, dialled or heard.  Raises UnknownPeer.

        Its reputation is kept, so that a peer gains nothing by leaving and joining again.
        """
        peer = self._known(agent_id)
        (self._left.add if left else self._left.discard)(agent_id)
        self._settle(peer)

    def remove_peer(self, agent_id: AgentId) -> None:
        """Drop all that the registry has about a peer, if anything.  Only a proof against it stays."""
        if agent_id not in self._peers:
            return
        self.set_left(agent_id, True)  # takes it out of the selection lists
        del self._peers[agent_id], self._lots[agent_id]
        self._left.discard(agent_id)
        self._suspected.discard(agent_id)
        self._penalised.pop(agent_id, None)
        self._unwatched = [peer for peer in self._unwatched if peer.agent_id != agent_id]
        if agent_id in self._dormant:
            self._dormant.discard(agent_id)
        else:
            self._watched = sorted(entry for entry in self._watched if entry[1] != agent_id)  # a sorted list is a heap

    def get_peer(self, agent_id: AgentId) -> PeerInfo | None:
        """The record of a peer, or None if it is not registered."""
        return self._peers.get(agent_id)

    def get_all_peers(self) -> list[PeerInfo]:
        """Every registered peer, whatever its state, in the order of registration."""
        return list(self._peers.values())

    def admits(self, agent_id: AgentId) -> bool:
        """Whether this node accepts frames from the peer: it is registered and has a good reputation.

        A dormant peer (silent for too long) is admitted, too, because its next frame ends the dormancy.
        """
        peer = self._peers.get(agent_id)
        return peer is not None and self._in_good_standing(peer)

    # Selection

    def get_random_peers(self, k: int) -> list[PeerInfo]:
        """min(k, selectable) distinct peers, chosen uniformly, in random order."""
        return self._selectable.sample(_count(k))

    def get_nearest_peers(self, k: int) -> list[PeerInfo]:
        """The min(k, selectable) peers with the lowest latency, nearest first."""
        if self._nearest is None:
            self._nearest = SortedList(map(self._order, self._selectable_peers()))
        return [self._peers[agent_id] for _, _, agent_id in self._nearest[: _count(k)]]

    def get_peers_by_region(self, region: str, k: int | None = None) -> list[PeerInfo]:
        """The selectable peers of a region.  With `k`, min(k, available) of them, chosen uniformly."""
        inside = self._by_region().get(region)
        if inside is None:
            return []
        return inside.sample(len(inside) if k is None else _count(k))

    # Reputation

    def update_reputation(self, agent_id: AgentId, delta: int, *, now: int) -> None:
        """Add `delta` thousandths to the peer's score at time `now`.  The score stays within 0 to 1000.

        The score of a proven Byzantine peer stays 0.  Raises UnknownPeer.
        """
        peer = self._known(agent_id)
        if agent_id in self._proven:
            return
        self._recover(peer, now)
        peer.reputation = min(REPUTATION_MAX, max(0, peer.reputation + delta))
        if peer.reputation < REPUTATION_MAX:
            self._penalised.setdefault(agent_id, now)
        else:
            self._penalised.pop(agent_id, None)
        self._settle(peer)

    def recover_reputation(self, now: int) -> None:
        """Raise all reduced scores by REPUTATION_RECOVERY_PER_S for each second that has passed, up to 1000."""
        for agent_id in list(self._penalised):
            peer = self._peers[agent_id]
            self._recover(peer, now)
            self._settle(peer)

    def prove_faulty(self, agent_id: AgentId) -> None:
        """Exclude an agent for ever, registered or not, because there is a proof that it is Byzantine."""
        self._proven.add(agent_id)
        self._penalised.pop(agent_id, None)
        self._dormant.discard(agent_id)
        peer = self._peers.get(agent_id)
        if peer is not None:
            peer.reputation = 0
            self._settle(peer)

    # Reachability

    def touch_peer(self, agent_id: AgentId, now: int) -> None:
        """Store that the peer has sent a frame at time `now`.  Raises UnknownPeer.

        If the peer was dormant (silent for too long), it can be selected again.
        """
        try:
            peer = self._peers[agent_id]
        except KeyError:
            raise UnknownPeer(_unknown(agent_id)) from None
        if now > peer.last_seen:
            peer.last_seen = now
        if self._dormant and agent_id in self._dormant:
            self._dormant.discard(agent_id)
            heapq.heappush(self._watched, (peer.last_seen, agent_id))
            self._settle(peer)

    def update_latency(self, agent_id: AgentId, latency_ms: float) -> None:
        """Store a measured round trip.  Raises PeerRejected for NaN and negative values, and UnknownPeer."""
        peer = self._known(agent_id)
        _check_latency(latency_ms)
        latency_ms = max(latency_ms, self._latency_floor_ms)
        if self._nearest is not None and agent_id in self._selectable:
            self._nearest.remove(self._order(peer))
            peer.latency_ms = latency_ms
            self._nearest.add(self._order(peer))
        peer.latency_ms = latency_ms

    def prune_stale_peers(self, now: int, timeout_ns: int) -> int:
        """Make peers dormant that were silent for `timeout_ns`.  Returns their number, in time O(number) on average.

        A dormant peer is not selected for gossip, only dialled from time to time.  For a peer that never sent a frame,
        the time counts from the first call that finds it.
        """
        if timeout_ns <= 0:
            raise ValueError(f"timeout_ns: above 0, got {timeout_ns}")
        pruned = 0
        watched = self._watched
        for peer in self._unwatched:
            heapq.heappush(watched, (now if peer.last_seen == NEVER else peer.last_seen, peer.agent_id))
        self._unwatched.clear()
        while watched and watched[0][0] + timeout_ns <= now:
            since, agent_id = heapq.heappop(watched)
            peer = self._peers[agent_id]
            if agent_id in self._proven:
                continue  # excluded for ever, so neither selected nor dialled
            if peer.last_seen > since:
                heapq.heappush(watched, (peer.last_seen, agent_id))
                continue
            self._dormant.add(agent_id, now)
            self._settle(peer)
            pruned += 1
        return pruned

    def stop_dialling(self, agent_id: AgentId) -> None:
        """Dial a dormant peer no more.  Its next frame still wakes it."""
        self._dormant.suspend(agent_id)

    def due_for_dialling(self, now: int, limit: int) -> list[PeerInfo]:
        """At most `limit` dormant (silent) peers to push to now, longest due first.  Each then waits for its next turn.

        Peers with a bad reputation are skipped until they have recovered.
        """
        return [self._peers[agent_id] for agent_id in self._dormant.due(now, limit, wanted=self.admits)]

    # Counts

    def peer_count(self) -> int:
        """The number of registered peers, without this node and without peers that have left."""
        return len(self._peers) - len(self._left)

    def heard_since(self, since: int) -> list[AgentId]:
        """The peers that have sent a frame after the time `since`, and have not left."""
        since = max(since, NEVER)
        return [agent for agent, peer in self._peers.items() if peer.last_seen > since and agent not in self._left]

    def active_peer_count(self, now: int) -> int:
        """The number of members heard within `active_timeout_ns`, including this node.

        Takes O(peers), so do not call it for each frame.
        """
        return 1 + len(self.heard_since(now - self._active_timeout_ns))

    def is_selectable(self, agent_id: AgentId) -> bool:
        """Whether this peer can be selected: its reputation is good and it is not dormant."""
        return agent_id in self._selectable

    def selectable_count(self) -> int:
        return len(self._selectable)

    def suspected(self) -> list[AgentId]:
        """The peers whose score is below the threshold, without those that are proven Byzantine."""
        return sorted(self._suspected - self._proven)

    def byzantine_count(self) -> int:
        """The number of registered peers that are proven Byzantine or have a score below the threshold."""
        below = sum(self._peers[agent_id].reputation < self._threshold for agent_id in self._penalised)
        return below + sum(agent_id in self._peers for agent_id in self._proven)

    def _known(self, agent_id: AgentId) -> PeerInfo:
        peer = self._peers.get(agent_id)
        if peer is None:
            raise UnknownPeer(_unknown(agent_id))
        return peer

    def _in_good_standing(self, peer: PeerInfo) -> bool:
        agent = peer.agent_id
        return peer.reputation >= self._threshold and agent not in self._proven and agent not in self._left

    def _order(self, peer: PeerInfo) -> tuple[float, float, AgentId]:
        return (peer.latency_ms, self._lots[peer.agent_id], peer.agent_id)

    def _settle(self, peer: PeerInfo) -> None:
        """Update all selection lists after a change of the peer's score or dormancy.

        Also stores in `changes` whether the peer is now suspected, if that has changed.
        """
        suspected = peer.reputation < self._threshold
        if suspected != (peer.agent_id in self._suspected) and peer.agent_id not in self._proven:
            (self._suspected.add if suspected else self._suspected.discard)(peer.agent_id)
            self.changes.append((peer.agent_id, suspected, peer.reputation))
        selectable = self._in_good_standing(peer) and peer.agent_id not in self._dormant
        if selectable == (peer.agent_id in self._selectable):
            return
        # The order in a region decides its later draws.  Only until this change is it the order of registration.
        regions = self._by_region()
        if selectable:
            self._make_selectable(peer)
            return
        self._selectable.remove(peer.agent_id)
        regions[peer.region].remove(peer.agent_id)
        if self._nearest is not None:
            self._nearest.remove(self._order(peer))

    def _make_selectable(self, peer: PeerInfo) -> None:
        self._selectable.add(peer)
        if self._regions is not None:
            self._add_to_region(self._regions, peer)
        if self._nearest is not None:
            self._nearest.add(self._order(peer))

    def _selectable_peers(self) -> list[PeerInfo]:
        """In the order of registration."""
        return [peer for agent_id, peer in self._peers.items() if agent_id in self._selectable]

    def _by_region(self) -> dict[str, ShuffledPeers]:
        if self._regions is None:
            self._regions = {}
            for peer in self._selectable_peers():
                self._add_to_region(self._regions, peer)
        return self._regions

    def _add_to_region(self, regions: dict[str, ShuffledPeers], peer: PeerInfo) -> None:
        if peer.region not in regions:
            regions[peer.region] = ShuffledPeers(self._random)
        regions[peer.region].add(peer)

    def _recover(self, peer: PeerInfo, now: int) -> None:
        since = self._penalised.get(peer.agent_id)
        if since is None:
            return
        if since == NEVER:  # registered with a reduced score and without a time
            self._penalised[peer.agent_id] = now
            return
        gained, rest = divmod(max(0, now - since), _RECOVERY_NS)
        peer.reputation = min(REPUTATION_MAX, peer.reputation + gained)
        if peer.reputation == REPUTATION_MAX:
            del self._penalised[peer.agent_id]
        elif gained:
            # Keep the remaining fraction, so that frequent calls recover as much as a single one.
            self._penalised[peer.agent_id] = now - rest

    def _check(self, peer: PeerInfo) -> None:
        if len(peer.agent_id) != AGENT_ID_BYTES or peer.agent_id != peer.public_key:
            raise PeerRejected(f"agent_id: must be the public key, {AGENT_ID_BYTES} bytes")
        if peer.agent_id == self.self_id:
            raise PeerRejected("agent_id: a node is no peer of its own")
        if not peer.addr:
            raise PeerRejected("addr: must not be empty")
        if not 0 <= peer.reputation <= REPUTATION_MAX:
            raise PeerRejected(f"reputation: 0 to {REPUTATION_MAX} thousandths, got {peer.reputation}")
        if peer.last_seen < NEVER:
            raise PeerRejected(f"last_seen: monotonic nanoseconds or NEVER, got {peer.last_seen}")
        _check_latency(peer.latency_ms)


def _check_latency(latency_ms: float) -> None:
    if not latency_ms >= 0:  # NaN compares false and is refused, too: it would break the order
        raise PeerRejected(f"latency_ms: must be a number from 0 on, got {latency_ms}")


def _count(k: int) -> int:
    if k < 0:
        raise ValueError(f"k: must not be negative, got {k}")
    return k


def _require(holds: bool, rule: str) -> None:
    if not holds:
        raise ValueError(rule)


def _unknown(agent_id: AgentId) -> str:
    return f"agent {agent_id.hex()[:16]}: not registered"
