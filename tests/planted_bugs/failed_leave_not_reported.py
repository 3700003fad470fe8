"""A program that does not await `leave()` never learns that it has failed."""

SHOWS = (
    "property tests/knhk_mesh/stories/test_short_stories.py"
    "::test_the_stop_raises_the_failure_of_a_leave_that_was_not_awaited"
)


def plant():
    from knhk_mesh.process.hand_over import Departure

    Departure.raise_unreported = lambda self: None
