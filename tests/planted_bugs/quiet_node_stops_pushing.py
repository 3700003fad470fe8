"""A node at rest that pushes only now and then, and only to the peers of its last round.

Two sides of a partition that have both come to rest never merge.
"""

SHOWS = "campaign swarm-gossip.toml"
SEED = 3
KEEP_ALIVE_ROUNDS = 10


def plant():
    from knhk_mesh.gossip.coordinator import GossipCoordinator

    gossip_round = GossipCoordinator.gossip_round

    def thrifty_round(self, now):
        if not self._quiescent:
            return gossip_round(self, now)
        keep_alive = self.rounds % KEEP_ALIVE_ROUNDS == 0
        self.rounds += 1
        if not keep_alive:
            return []
        return self._push([self._registry.get_peer(peer) for peer in self.last_round])

    GossipCoordinator.gossip_round = thrifty_round
