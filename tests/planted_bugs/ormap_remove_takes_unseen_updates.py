"""A map in which a remove also takes away concurrent updates of its key."""

SHOWS = "property tests/checkers/laws/test_laws.py -k ormap"


def plant():
    from knhk_mesh.crdt.ormap import ORMap

    remove = ORMap._remove

    def takes_all(self, key, dots):
        remove(self, key, {*dots, *self._present.get(key, ())})

    ORMap._remove = takes_all
