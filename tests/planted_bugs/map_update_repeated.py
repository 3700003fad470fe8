"""A node puts each decrement inside a map into its commit twice, and reports that commit truthfully."""

SHOWS = "campaign later-writes.toml"
FINDS = "visibility/unrequested-write"


def plant():
    from knhk_mesh.ledger.replica import Replica

    write = Replica.write

    def twice(self, now, operations=(), *args, **options):
        if len(operations) == 1 and operations[0].action == "update" and operations[0].value[0][2] == "decrement":
            operations = [*operations, *operations]
        return write(self, now, operations, *args, **options)

    Replica.write = twice
