"""A node passes a record on without its peer's silence, so new nodes keep the dead for ever."""

SHOWS = "campaign long-partition.toml"
SEED = 1
FINDS = "audit/wrong-discovery"


def plant():
    from knhk_mesh.discovery.exchange import Discovery

    Discovery._silent_ms = lambda self, agent, now: 0
