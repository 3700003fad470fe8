"""A remove is refused if its commit cannot hold the names of all the updates that it takes away."""

SHOWS = "property tests/knhk_mesh/crdt/test_mesh_against_model.py"


def plant():
    from knhk_mesh.ledger import prepare

    prepare.send_dots_ahead = lambda operations: (operations, [])
