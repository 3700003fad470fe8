"""A `wait_until_replicated` that returns at once, and calls all peers skipped."""

SHOWS = "campaign embedded-waits.toml"
FINDS = "harness.embedded_mesh.waits:waits_end/healthy-peer-left-out"


def plant():
    from knhk_mesh.process.mesh import Mesh

    async def skip_all(self):
        return [peer.id for peer in self.peers()]

    Mesh.wait_until_replicated = skip_all
