"""A remove from a map that names only the updates of one type, if the key has values of two types."""

SHOWS = "campaign all-types.toml"


def plant():
    from knhk_mesh.crdt.dot import sorted_dots
    from knhk_mesh.crdt.ormap import ORMap

    prepare = ORMap.prepare

    def one_type(self, action, value):
        if action != "remove":
            return prepare(self, action, value)
        types = {dot: asked[1] for dot, (_, _, asked, *_) in self._present.get(value, {}).items()}
        first = min(types.values(), default=None)
        return [value, sorted_dots(dot for dot, type in types.items() if type == first)]

    ORMap.prepare = one_type
