"""A voter that was restored from a backup vouches for the stable writes of the former epoch."""

SHOWS = (
    "property tests/knhk_mesh/stories/test_short_stories.py"
    "::test_a_restored_voter_and_one_that_was_away_do_not_begin_an_epoch"
)


def plant():
    from knhk_mesh.quorum.roster_history import RosterHistory

    RosterHistory.is_copy = False
