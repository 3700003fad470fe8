"""A row of heads that always begins with the smallest tag, so of many chains the last are never compared."""

SHOWS = "campaign swarm-gossip.toml"
SEED = 11


def plant():
    from knhk_mesh.ledger.reconcile import HeadTable

    HeadTable.rows = lambda self, *, entries_max, start: iter([self.row(entries_max=entries_max, start=bytes(8))])
