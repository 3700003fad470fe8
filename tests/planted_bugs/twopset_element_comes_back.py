"""A two-phase set in which a removed element comes back by a new add."""

SHOWS = "property tests/checkers/laws/test_laws.py -k twopset"


def plant():
    from knhk_mesh.crdt.twopset import TwoPSet

    def join(self, present, removed):
        self._removed |= removed
        self._present = (self._present - removed) | present

    TwoPSet._join = join
