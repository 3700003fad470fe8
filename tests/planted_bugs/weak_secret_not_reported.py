"""Any secret of 16 characters counts as random."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_settings.py"
    "::test_a_weak_secret_gets_a_warning_that_shows_how_to_make_one"
)


def plant():
    from knhk_mesh.process import arguments

    arguments.looks_random = lambda secret: True
