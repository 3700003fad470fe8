"""A node without seeds and without peers calls itself partitioned."""

SHOWS = "property tests/knhk_mesh/process/test_mesh_status.py::test_a_first_node_is_healthy_without_a_peer"


def plant():
    from knhk_mesh.partition import ContactDetector

    ContactDetector.expect_no_peers = ContactDetector.expect_peers
