"""A wait on a node without any peer returns as if nobody was missing."""

SHOWS = "property tests/knhk_mesh/stories/test_short_stories.py::test_a_wait_without_any_peer_says_so"


def plant():
    from knhk_mesh import convergence
    from knhk_mesh.requests import Converged

    convergence.ALONE = Converged()
