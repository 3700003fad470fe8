"""A wait that is open when its node leaves stays open, although no peer will answer."""

SHOWS = "property tests/knhk_mesh/process/test_mesh_waits_end.py::test_an_open_wait_is_refused_when_the_node_leaves"


def plant():
    from knhk_mesh.convergence import Convergence

    Convergence.abandon_all = lambda self: []
