"""A node that takes any number of writes while its disk stands still."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_requests.py"
    "::test_writes_beyond_those_that_may_wait_for_the_disk_are_refused_and_not_written"
)


def plant():
    from knhk_mesh.node import Node

    Node._stalled = False
