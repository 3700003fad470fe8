"""What `keep --accept` says of a cover must not be read as more than it is."""

import pytest

from harness.search.known_bugs.cover import LOST_OR_LATE, Cover


@pytest.mark.parametrize(
    ("kinds", "is_unclear"), [([*LOST_OR_LATE], True), ([*LOST_OR_LATE, "reset"], False), (["power loss"], False)]
)
def test_a_cover_of_lost_messages_says_that_it_lacks_resets(kinds, is_unclear):
    assert Cover(symptoms=[], faults=[kinds]).seems_to_cover_resets() == is_unclear
