"""A restarted node knows only its seeds."""

SHOWS = "campaign seeds-down.toml"


def plant():
    from knhk_mesh.discovery.exchange import Discovery

    Discovery.recover = lambda self, records: None
