"""A node remembers the number of every push that it has received."""

SHOWS = "campaign long-calm.toml"


def plant():
    from knhk_mesh.gossip.coordinator import GossipCoordinator

    on_push = GossipCoordinator.on_push

    def remembers(self, now, peer, frame):
        vars(self).setdefault("seen", []).append(frame.sequence)
        return on_push(self, now, peer, frame)

    GossipCoordinator.on_push = remembers
