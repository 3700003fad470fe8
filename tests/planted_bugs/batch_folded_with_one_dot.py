"""All operations of a commit get the dot of the first.  So a counter counts only one amount of a batch."""

SHOWS = "property tests/knhk_mesh/crdt/test_replicas.py -k pncounter"


def plant():
    from knhk_mesh.ledger import state

    stamp = state.Stamp
    state.Stamp = lambda clock, author, dot, *rest: stamp(clock, author, (dot[0], 0), *rest)
