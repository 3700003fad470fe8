"""`Mesh.from_file` demands the settings of the control API."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh.py::test_a_configuration_file_needs_no_token_and_opens_no_control_port"
)


def plant():
    from knhk_mesh.process import mesh

    read_settings = mesh.read_settings
    mesh.read_settings = lambda path, control: read_settings(path)
