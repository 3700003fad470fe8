"""A node tells its peers `listen`, although it was given `advertise`."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_status.py"
    "::test_a_peer_has_the_address_that_it_advertises_and_its_round_trips"
)


def plant():
    from knhk_mesh.process import mesh

    settings_of = mesh.settings_of
    mesh.settings_of = lambda **arguments: settings_of(**arguments | {"advertise": None})
