"""A peer that has just started confirms a wait, before the other members have found it."""

SHOWS = (
    "property tests/knhk_mesh/stories/test_short_stories.py"
    "::test_nodes_with_empty_folders_catch_up_with_the_one_that_is_left"
)


def plant():
    from knhk_mesh.node import Node

    Node._is_settled = lambda self, now: not self.is_leaving
