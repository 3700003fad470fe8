"""A versioned read names all commits, and not only the newest."""

SHOWS = "property tests/knhk_mesh/process/test_mesh_requests.py::test_a_versioned_read_names_only_the_newest_commits"


def plant():
    from knhk_mesh.ledger.state import VersionedState

    VersionedState.version = property(lambda self: sorted(self._log.accepted))
