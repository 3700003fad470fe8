"""A wait that ends without a seed that has never answered says that it has skipped nobody."""

SHOWS = "property tests/knhk_mesh/process/test_mesh_waits_end.py::test_a_wait_names_a_seed_that_has_never_answered"


def plant():
    from knhk_mesh.discovery.exchange import Discovery

    Discovery.unknown_seeds = lambda self: ()
