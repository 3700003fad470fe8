"""Voters that are new or have lost their journals take themselves for a new mesh, in any epoch."""

SHOWS = (
    "property tests/knhk_mesh/quorum/test_epochs.py"
    "::test_voters_of_which_one_has_lost_its_journal_and_one_has_never_run_do_not_begin_anew"
)


def plant():
    from knhk_mesh.quorum.roster_history import RosterHistory

    RosterHistory.was_plain = True
