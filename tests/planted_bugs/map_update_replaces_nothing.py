"""An update inside a map names no update of an earlier commit.  So a flag there stays on, and old values stay."""

SHOWS = "campaign later-writes.toml"
FINDS = "visibility/seen-and-left"


def plant():
    from msgspec.structs import replace

    from knhk_mesh.ledger.named_dots import THIS_COMMIT
    from knhk_mesh.ledger.prepare import _Batch

    prepare = _Batch.prepare

    def within_the_batch(self, asked, index):
        operation = prepare(self, asked, index)
        if asked.action != "update":
            return operation
        return replace(operation, value=[asked.value, [dot for dot in operation.value[1] if dot[0] == THIS_COMMIT]])

    _Batch.prepare = within_the_batch
