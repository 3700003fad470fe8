"""A counter that names an operation by its commit's clock.  Of two concurrent ones with one clock, one is lost."""

SHOWS = "property tests/knhk_mesh/crdt/test_replicas.py -k pncounter"


def plant():
    from knhk_mesh.crdt.pncounter import PNCounter

    apply = PNCounter.apply

    def by_clock(self, action, value, stamp):
        apply(self, action, value, stamp._replace(dot=(stamp.clock.to_bytes(32, "big"), stamp.dot[1])))

    PNCounter.apply = by_clock
