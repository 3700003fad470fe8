"""A node leaves with the only copy of what another node has written."""

SHOWS = (
    "property tests/knhk_mesh/stories/test_short_stories.py"
    "::test_a_node_hands_over_the_writes_of_one_that_has_left_before"
)


def plant():
    from knhk_mesh.convergence import Convergence

    Convergence._needs_new_commit = lambda self, command: not self._replica.last_own_follows_all
