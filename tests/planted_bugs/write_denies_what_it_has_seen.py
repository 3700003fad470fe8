"""A write to an mvregister replaces only its own node's values.  Its commit hides that the node had seen others."""

SHOWS = "campaign all-types.toml"
FINDS = "visibility/seen-and-left"


def plant():
    from msgspec.structs import replace

    from knhk_mesh.ledger.replica import Replica

    write = Replica.write

    def write_alone(self, now, operations=(), *args, **options):
        if [operation.type for operation in operations] != ["mvregister"] or self._next_seq == 0:
            return write(self, now, operations, *args, **options)
        value, dots = operations[0].value
        own = [dot for dot in dots if self.log.held[dot[0]].author == self._signer.agent_id]
        self._other_heads = list
        try:
            return write(self, now, [replace(operations[0], value=[value, own])], *args, **options)
        finally:
            del self._other_heads

    Replica.write = write_alone
