"""Only the admission in a record is checked, so any member can sign a tombstone for another."""

SHOWS = "campaign sybils.toml"


def plant():
    from knhk_mesh.discovery.table import PeerTable

    defect = PeerTable.defect
    PeerTable.defect = lambda self, record: "unadmitted" if defect(self, record) == "unadmitted" else None
