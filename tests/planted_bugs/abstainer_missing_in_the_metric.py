"""The metric `mesh.quorum.not_voting` and the status leave out the voters that abstain."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_voters.py"
    "::test_a_voter_without_its_journal_is_shown_and_the_next_epoch_repairs_or_replaces_it"
)


def plant():
    from knhk_mesh.quorum.member import Member

    Member.not_voting = ()
