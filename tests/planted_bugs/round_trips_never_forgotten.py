"""The statistics of a peer cover all round trips, and not the last 128."""

SHOWS = "property tests/knhk_mesh/topology/test_topology.py::test_statistics_of_a_peer"


def plant():
    from collections import deque

    from knhk_mesh.topology import round_trips

    round_trips.deque = lambda maxlen: deque()
