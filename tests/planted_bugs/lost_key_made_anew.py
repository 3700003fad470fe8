"""A node whose key is missing makes a new one beside its journal."""

SHOWS = "property tests/knhk_mesh/process/test_mesh.py::test_the_key_and_the_objects_are_kept"


def plant():
    from knhk_mesh.process import keys

    keys.DATABASE = "another file"
