"""A node without a secret may listen on any address."""

SHOWS = "property tests/knhk_mesh/process/test_mesh.py::test_a_wrong_argument_is_named"


def plant():
    from knhk_mesh.process import arguments

    arguments._is_loopback = lambda host: True
