"""The last record to arrive wins, so a replay removes a tombstone."""

SHOWS = "campaign sybils.toml"


def plant():
    from knhk_mesh.discovery.table import PeerTable

    PeerTable.is_new = lambda self, record: self.records.get(record.agent) != record
