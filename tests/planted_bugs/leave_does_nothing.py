"""`leave()` has no effect: the node still waits for its peers, and they keep it."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_status.py"
    "::test_a_node_that_has_left_does_not_wait_and_joins_again_at_its_next_start"
)


def plant():
    from knhk_mesh.discovery.exchange import Discovery

    Discovery.leave = lambda self, now: []
