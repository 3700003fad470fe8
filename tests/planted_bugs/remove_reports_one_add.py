"""A remove from a set tells its client that it took away one add, whatever it found.  Its commit is right."""

SHOWS = "campaign all-types.toml"
FINDS = "visibility/wrong-effect"


def plant():
    from knhk_mesh.crdt.orset import ORSet

    ORSet.resolved = classmethod(lambda cls, action, value: {"dots": 1} if action == "remove" else {})
