"""`stop()` returns as usual after the node has ended by a failed disk."""

SHOWS = "property tests/knhk_mesh/process/test_mesh.py::test_a_failing_disk_ends_the_node_and_every_caller_learns_why"


def plant():
    from contextlib import suppress

    from knhk_mesh import StorageError
    from knhk_mesh.process.mesh import Mesh

    stop = Mesh.stop

    async def stop_quietly(self):
        with suppress(StorageError):
            await stop(self)

    Mesh.stop = stop_quietly
