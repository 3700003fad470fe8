"""A node does not pull what it lacks of a peer that has pulled from it, so each exchange goes one way."""

SHOWS = "campaign opening-partition.toml"
FINDS = "audit/wrong-gossip"


def plant():
    from knhk_mesh.ledger.reconcile import HeadTable

    HeadTable.lacks_any = lambda self, comparison: False
