"""A node without seeds and without peers calls itself partitioned."""

SHOWS = "property tests/knhk_mesh/process/test_mesh_status.py::test_a_first_node_is_healthy_and_waits_for_no_peer"


def plant():
    from knhk_mesh.quorum.member import Member

    start = Member.start
    Member.start = lambda self, now, knows_peers: start(self, now, knows_peers=True)
