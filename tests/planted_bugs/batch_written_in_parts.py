"""A `write_batch` that makes one commit for each operation."""

SHOWS = "campaign embedded-types.toml"
FINDS = "harness.embedded_mesh.batches:WORKLOAD/partial-batch"


def plant():
    from knhk_mesh.process.mesh import Mesh

    write_batch = Mesh.write_batch

    async def one_by_one(self, operations, **options):
        return [await write_batch(self, [operation], **options) for operation in operations][-1]

    Mesh.write_batch = one_by_one
