"""Voters that have missed an epoch take each other for the witnesses of the epoch before."""

SHOWS = (
    "property tests/knhk_mesh/stories/test_voter_changes.py"
    "::test_voters_that_have_missed_an_epoch_wait_for_one_that_has_not"
)


def plant():
    from knhk_mesh.quorum.roster_history import StoredRoster

    StoredRoster.quorum_size = StoredRoster.witnesses
