"""`Mesh` does not pass `strategy` on."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_settings.py::test_peers_are_chosen_by_latency_and_telemetry_is_exported"
)


def plant():
    from knhk_mesh.process import mesh

    settings_of = mesh.settings_of
    mesh.settings_of = lambda **arguments: settings_of(**arguments | {"strategy": "random"})
