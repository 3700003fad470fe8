"""A node that takes new writes while it stops."""

SHOWS = "property tests/knhk_mesh/process/test_mesh_requests.py::test_a_stop_finishes_open_writes_and_refuses_new_ones"


def plant():
    from knhk_mesh.process.server import NodeServer

    NodeServer.draining = property(lambda self: False, lambda self, value: None)
