"""The journal gets the mode that the umask gives it."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_settings.py"
    "::test_only_the_owner_can_read_a_journal_in_a_folder_that_was_there"
)


def plant():
    from knhk_mesh.process.storage import Storage

    Storage._make_private = lambda self: None
