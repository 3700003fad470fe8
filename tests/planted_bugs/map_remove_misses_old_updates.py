"""A remove from a map names only the updates in memory, and not those that compaction has put aside."""

SHOWS = "campaign all-types.toml"


def plant():
    from knhk_mesh.crdt.dotted import Dotted
    from knhk_mesh.crdt.ormap import ORMap

    prepare = ORMap.prepare
    ORMap.prepare = lambda self, action, value: (Dotted.prepare if action == "remove" else prepare)(self, action, value)
