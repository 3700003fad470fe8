"""The peer table takes any number of members, and any number of records of each."""

SHOWS = "property tests/knhk_mesh/discovery/test_exchange.py::test_members_and_versions_are_bounded"


def plant():
    from knhk_mesh.discovery.table import PeerTable

    PeerTable.has_room = lambda self, now, agent: True
