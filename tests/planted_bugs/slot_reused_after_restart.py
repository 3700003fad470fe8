"""A node that begins its first chain anew after a restart with its disk."""

SHOWS = "campaign crash.toml"
SHOWS_LOCAL = "kills.toml"


def plant():
    from knhk_mesh.ledger.replica import Replica

    begin = Replica.begin

    def forgets(self):
        records = begin(self)
        self.chain = self.incarnation
        return records

    Replica.begin = forgets
