"""A wait for the peers ends although no peer has answered."""

SHOWS = "property tests/knhk_mesh/test_convergence.py::test_a_wait_goes_on_without_a_silent_peer_but_not_without_all"


def plant():
    from knhk_mesh.convergence import Convergence

    Convergence._are_enough = lambda self, done, peers: True
