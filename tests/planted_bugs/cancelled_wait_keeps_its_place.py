"""A wait for the peers still counts towards the limit after its caller has given up."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_requests.py"
    "::test_waits_beyond_the_limit_are_refused_and_a_cancelled_one_makes_room"
)


def plant():
    from knhk_mesh.node import Node

    Node.abandon = lambda self, now, request: []
