"""A watch that waits for the next change only after its reader has come back."""

SHOWS = "property tests/knhk_mesh/process/test_mesh_requests.py::test_a_slow_watcher_skips_values_and_gets_the_newest"


def plant():
    from knhk_mesh.process.mesh import Mesh

    async def watch(self, name, kind):
        server = self._running()
        while not server.stopped:
            yield await self.read(name, kind)
            await server.watchers.next_change((kind, name)).wait()

    Mesh.watch = watch
