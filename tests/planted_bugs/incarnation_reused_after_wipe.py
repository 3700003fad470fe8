"""A node that takes the same incarnation again after it has lost its disk."""

SHOWS = "campaign crash.toml"
SHOWS_LOCAL = "kills.toml"


def plant():
    from knhk_mesh.effects import Record
    from knhk_mesh.ledger.replica import Replica

    begin = Replica.begin

    def always_the_same(self):
        if self.incarnation is not None:
            return begin(self)
        self.chain = self.incarnation = bytes(16)
        return [Record("incarnation", self.incarnation)]

    Replica.begin = always_the_same
