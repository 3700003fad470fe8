"""A node does not ask for the records of a peer that has another peer table."""

SHOWS = "campaign opening-discovery.toml"
FINDS = "audit/wrong-discovery"


def plant():
    from knhk_mesh.discovery.exchange import Discovery

    greet = Discovery.round
    Discovery.round = lambda self, *, stalled: greet(self, stalled=True)
