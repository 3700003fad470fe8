"""After a lost disk, a node does not count its writes that a peer brings back as its own, so a wait ends early."""

SHOWS = (
    "property tests/knhk_mesh/test_convergence.py"
    "::test_writes_that_have_come_back_from_one_peer_are_handed_over_to_the_others"
)


def plant():
    from knhk_mesh.ledger.replica import Replica

    Replica._note_own = lambda self, commit: None
