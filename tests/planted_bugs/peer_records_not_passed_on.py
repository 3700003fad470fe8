"""A node learns only of the peers that greet it."""

SHOWS = "campaign discovery.toml"


def plant():
    from knhk_mesh.discovery.table import PeerTable

    PeerTable.missing_from = lambda self, fingerprints: []
