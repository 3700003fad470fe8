"""A node that locks out every sender after a frame of a stranger."""

SHOWS = "campaign strangers.toml"


def plant():
    from knhk_mesh.node import Node

    receive = Node.receive

    def until_a_stranger(self, now, peer, frame):
        self.locked = getattr(self, "locked", False) or self.registry.get_peer(peer) is None
        return [] if self.locked else receive(self, now, peer, frame)

    Node.receive = until_a_stranger
