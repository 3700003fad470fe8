"""A wait for the peers does not name those that it has skipped."""

SHOWS = "property tests/knhk_mesh/test_convergence.py::test_a_wait_goes_on_without_a_silent_peer_but_not_without_all"


def plant():
    from knhk_mesh.convergence import Convergence

    Convergence._members_except = lambda self, done: ()
