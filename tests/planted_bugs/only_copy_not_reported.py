"""A node that stops with the only copy of a write logs no warning."""

SHOWS = "property tests/knhk_mesh/process/test_mesh_hand_over.py::test_a_stop_without_any_peer_ends_and_says_so"


def plant():
    from knhk_mesh.convergence import Convergence

    Convergence.has_only_copy = False
