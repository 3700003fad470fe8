"""A node looks up the sender of a frame, and expects to find a member."""

SHOWS = "campaign strangers.toml"


def plant():
    from knhk_mesh.node import Node

    receive = Node.receive

    def of_a_member(self, now, peer, frame):
        if self.registry.get_peer(peer) is None:
            raise KeyError("no such peer")
        return receive(self, now, peer, frame)

    Node.receive = of_a_member
