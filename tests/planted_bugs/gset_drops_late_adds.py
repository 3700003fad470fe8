"""A grow-only set that takes an add with an older clock than its last one for a duplicate."""

SHOWS = "property tests/knhk_mesh/crdt/test_replicas.py -k gset"


def plant():
    from knhk_mesh.crdt.gset import GSet

    apply = GSet.apply
    last = {}  # a set has no room for an attribute

    def only_newer(self, action, value, stamp):
        _, clock = last.get(id(self), (self, 0))
        if stamp.clock >= clock:
            last[id(self)] = self, stamp.clock
            apply(self, action, value, stamp)

    GSet.apply = only_newer
