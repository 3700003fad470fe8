"""A node acknowledges a decrement inside a map with an empty commit, and reports that commit truthfully."""

SHOWS = "campaign later-writes.toml"
FINDS = "visibility/write-not-in-commit"


def plant():
    from knhk_mesh.ledger.replica import Replica

    write = Replica.write

    def without(self, now, operations=(), *args, **options):
        if len(operations) == 1 and operations[0].action == "update" and operations[0].value[0][2] == "decrement":
            operations = ()
        return write(self, now, operations, *args, **options)

    Replica.write = without
