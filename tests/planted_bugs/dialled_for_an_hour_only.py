"""A node stops dialling a peer that has been silent for an hour."""

SHOWS = "campaign hours-away.toml"

HOUR_NS = 3600 * 10**9


def plant():
    from knhk_mesh.peer_registry.registry import PeerRegistry

    due = PeerRegistry.due_for_dialling

    def recently_seen(self, now, limit):
        return [peer for peer in due(self, now, limit) if now - peer.last_seen < HOUR_NS]

    PeerRegistry.due_for_dialling = recently_seen
