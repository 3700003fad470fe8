"""A grow-only set whose merge keeps the larger set, and not the union of both."""

SHOWS = "property tests/knhk_mesh/crdt/test_crdt_laws.py -k gset"


def plant():
    from knhk_mesh.crdt.gset import GSet

    def absorb(self, delta):
        self._elements = set(max(self._elements, delta._elements, key=len))

    GSet.absorb = absorb
