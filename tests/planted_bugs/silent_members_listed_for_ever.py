"""A peer that was heard once stays a live member."""

SHOWS = "campaign discovery.toml"
SEED = 4


def plant():
    from knhk_mesh.peer_registry.registry import PeerRegistry

    heard_since = PeerRegistry.heard_since
    PeerRegistry.heard_since = lambda self, since: heard_since(self, 0)
