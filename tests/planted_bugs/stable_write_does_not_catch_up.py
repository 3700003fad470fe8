"""A stable write makes its commit at once, and so misses the stable writes of other voters."""

SHOWS = (
    "property tests/knhk_mesh/stories/test_short_stories.py::test_a_stable_write_on_a_distant_voter_sees_the_one_before"
)


def plant():
    from knhk_mesh.node import Node

    Node._write = lambda self, now, request, what: self._commit(now, request, what, since=now.monotonic)
