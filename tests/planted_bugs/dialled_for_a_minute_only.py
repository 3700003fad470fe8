"""A node stops dialling a peer that has been silent for a minute."""

SHOWS = "campaign long-absence.toml"

MINUTE_NS = 60_000_000_000


def plant():
    from knhk_mesh.peer_registry.registry import PeerRegistry

    due = PeerRegistry.due_for_dialling

    def recently_seen(self, now, limit):
        return [peer for peer in due(self, now, limit) if now - peer.last_seen < MINUTE_NS]

    PeerRegistry.due_for_dialling = recently_seen
