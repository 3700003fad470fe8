"""`Mesh` signs its roster with f = 0, so a quorum needs all voters."""

SHOWS = "property tests/knhk_mesh/process/test_mesh_status.py::test_a_quorum_has_all_voters_but_f"


def plant():
    from knhk_mesh.process import arguments

    sign_roster = arguments.sign_roster
    arguments.sign_roster = lambda authority, **fields: sign_roster(authority, **fields | {"faulty": 0})
