"""A watch raises NotRunning when its node stops, and does not end."""

SHOWS = "property tests/knhk_mesh/process/test_mesh.py::test_a_watch_yields_only_changes_and_ends_with_the_node"


def plant():
    from knhk_mesh.process.mesh import Mesh

    watch = Mesh.watch

    async def until_refused(self, name, kind):
        async for value in watch(self, name, kind):
            yield value
        await self.read(name, kind)

    Mesh.watch = until_refused
