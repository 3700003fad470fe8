"""All nodes have the same authority, whatever their secret."""

SHOWS = "property tests/knhk_mesh/process/test_mesh_status.py::test_only_a_node_with_the_same_secret_joins"


def plant():
    from knhk_mesh.process import arguments

    authority_of = arguments.authority_of
    arguments.authority_of = lambda secret: authority_of("")
