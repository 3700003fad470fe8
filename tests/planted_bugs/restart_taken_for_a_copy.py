"""Any second process of a node counts as a copy, also after the first has ended."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_copies.py::test_restarts_and_moves_there_and_back_are_no_copies[tcp]"
)


def plant():
    from knhk_mesh.transport import copies

    copies._ran_after = lambda later, earlier: True
