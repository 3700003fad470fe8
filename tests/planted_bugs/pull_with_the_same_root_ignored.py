"""A node that takes a peer's second pull for a repeated one if nothing has changed, though its answer may be lost."""

SHOWS = "campaign lossy.toml"
SEED = 1


def plant():
    from knhk_mesh.gossip.coordinator import GossipCoordinator

    on_pull = GossipCoordinator.on_pull

    def once(self, now, peer, frame):
        answered = self.__dict__.setdefault("answered", {})
        roots = (frame.root, self._replica.log.root())
        if answered.get(peer) == roots:
            return []
        answered[peer] = roots
        return on_pull(self, now, peer, frame)

    GossipCoordinator.on_pull = once
