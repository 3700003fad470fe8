"""Nodes that have run without voters cannot take over from voters that are all lost."""

SHOWS = (
    "property tests/knhk_mesh/quorum/test_epochs.py::test_only_nodes_that_have_run_without_voters_replace_all_voters"
)


def plant():
    from knhk_mesh.quorum.roster_history import RosterHistory

    RosterHistory.was_plain = False
