"""Voters that have never been healthy begin with their own data, although others have run in an epoch between."""

SHOWS = (
    "property tests/knhk_mesh/stories/test_short_stories.py::test_voters_that_have_missed_an_epoch_do_not_begin_anew"
)


def plant():
    from knhk_mesh.quorum.epoch_change import EpochChange

    EpochChange._was_failed_attempt = lambda self, former: len(self._members_of(former)) > 2 * former.faulty
