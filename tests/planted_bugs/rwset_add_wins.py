"""A set in which a concurrent add wins over a remove, though removes should win."""

SHOWS = "property tests/checkers/laws/test_laws.py -k rwset"


def plant():
    from knhk_mesh.crdt.element import sorted_elements
    from knhk_mesh.crdt.rwset import RWSet

    def value(self):
        return sorted_elements([one for one, entries in self._present.items() if ("add",) in entries.values()])

    RWSet.value = value
