"""A `watch` that wakes only for the writes of its own node."""

SHOWS = "campaign embedded-types.toml"
FINDS = "harness.embedded_mesh.batches:WORKLOAD/stale-watch"


def plant():
    from knhk_mesh.process.mesh import Mesh

    watch = Mesh.watch

    async def after_own_writes(self, name, type):
        replica, last_own = self._running().node.replica, object()
        async for value in watch(self, name, type):
            if replica.last_own is not last_own:
                last_own = replica.last_own
                yield value

    Mesh.watch = after_own_writes
