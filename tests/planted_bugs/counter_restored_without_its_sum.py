"""A start from a checkpoint loses the increments that compaction had summed up."""

SHOWS = "campaign opening-partition.toml"
FINDS = "audit/forgotten-at-restart"


def plant():
    from knhk_mesh.crdt.pncounter import PNCounter

    restore = PNCounter.restore.__func__

    def from_the_entries(cls, snapshot, past):
        new = restore(cls, snapshot, past)
        new._sum = sum(new._amounts.values())
        return new

    PNCounter.restore = classmethod(from_the_entries)
