"""A quorum read believes voters that have lost their journals, however many they are."""

SHOWS = (
    "property tests/knhk_mesh/stories/test_short_stories.py"
    "::test_two_voters_without_journals_make_no_quorum_with_one_that_was_away"
)


def plant():
    from knhk_mesh.quorum.member import Member

    Member._remembers = lambda self, standing: True
