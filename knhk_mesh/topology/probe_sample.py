"""Probes a few peers in each round, to measure the round trips to peers that the partition detector does not probe.

The detector probes each voter in each round.  For all members of a large mesh, that would be n frames per node and
round.  So each round draws only `size` of the other peers.  Silent peers are not drawn: gossip finds them again.

A node without a roster also learns from these probes whether it is cut off.  A small sample may miss the few peers on
its side of a partition.  So it also probes the peer that it has heard last.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import NamedTuple

from knhk_mesh.effects import RandomSource
from knhk_mesh.formats.frames import PROBE_BYTES
from knhk_mesh.identity import AgentId
from knhk_mesh.peer_registry.registry import PeerRegistry


class _Sent(NamedTuple):
    peer: AgentId
    at: int


class ProbeSample:
    """Chooses the peers to probe, and matches their echoes.  Times are monotonic ns.

    The peers in `excluded` are never probed.  A probe is forgotten after `window_ns`.  For each echo, `measured` gets
    the peer, the round trip and the time.
    """

    def __init__(
        self,
        registry: PeerRegistry,
        *,
        size: int,
        excluded: Collection[AgentId],
        window_ns: int,
        random: RandomSource,
        measured: Callable[[AgentId, int, int], None],
    ) -> None:
        self._registry = registry
        self._size = size
        self._excluded = excluded
        self._window_ns = window_ns
        self._random = random
        self._measured = measured
        self._sent: dict[bytes, _Sent] = {}  # by nonce

    def covers(self, peer: AgentId) -> bool:
        return peer not in self._excluded

    def probe(self, now: int, *, also: AgentId | None = None) -> list[tuple[AgentId, bytes]]:
        """A new nonce for each peer of a new sample, and for the peer `also`."""
        self._sent = {nonce: sent for nonce, sent in self._sent.items() if now - sent.at <= self._window_ns}
        peers = [peer.agent_id for peer in self._registry.get_random_peers(self._size)]
        if also is not None and also not in peers and self._registry.is_selectable(also):
            peers.append(also)
        probes = []
        for peer in filter(self.covers, peers):
            nonce = self._random.getrandbits(8 * PROBE_BYTES).to_bytes(PROBE_BYTES, "big")
            self._sent[nonce] = _Sent(peer, now)
            probes.append((peer, nonce))
        return probes

    def echoed(self, peer: AgentId, nonce: bytes, now: int) -> int | None:
        """Call this when `peer` has sent `nonce` back.  Returns the time at which the probe was sent.

        Returns None if the nonce is too old, has come back before or was never sent to `peer`.
        """
        sent = self._sent.get(nonce)
        if sent is None or sent.peer != peer:
            return None
        del self._sent[nonce]
        self._measured(peer, now - sent.at, now)
        return sent.at
