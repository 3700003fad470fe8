"""Two nodes that leave at once hand their data over to each other."""

SHOWS = "property tests/knhk_mesh/stories/test_short_stories.py::test_nodes_that_leave_at_once_need_one_that_stays"


def plant():
    from knhk_mesh.node import Node

    Node._is_settled = lambda self, now: True
