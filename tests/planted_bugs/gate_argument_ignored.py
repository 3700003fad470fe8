"""`Mesh` does not pass `gate_local_writes` on."""

SHOWS = "property tests/knhk_mesh/process/test_mesh_settings.py::test_a_voter_without_a_quorum_can_refuse_all_writes"


def plant():
    from knhk_mesh.process import mesh

    settings_of = mesh.settings_of
    mesh.settings_of = lambda **arguments: settings_of(**arguments | {"gate_local_writes": False})
