"""A start on a port that is in use raises OSError, and not TransportError."""

SHOWS = "property tests/knhk_mesh/process/test_mesh.py::test_a_start_that_fails_leaves_nothing"


def plant():
    from knhk_mesh import TransportError
    from knhk_mesh.process.server import NodeServer

    start = NodeServer.start

    async def start_plainly(self):
        try:
            await start(self)
        except TransportError as error:
            raise OSError(str(error)) from None

    NodeServer.start = start_plainly
