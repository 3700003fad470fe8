"""A node gives up a silent seed like any other peer, so a long partition ends late."""

SHOWS = "campaign long-partition.toml"
FINDS = "audit/wrong-discovery"


def plant():
    from knhk_mesh.discovery.exchange import Discovery

    Discovery._is_always_dialled = lambda self, agent: False
