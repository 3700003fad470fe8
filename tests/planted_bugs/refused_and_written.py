"""A node that refuses a write because too much waits for its disk, and has written it all the same."""

SHOWS = "campaign swarm-pressure.toml"
SEED = 2


def plant():
    from knhk_mesh.effects import Reply
    from knhk_mesh.node import Node
    from knhk_mesh.requests import Write

    submit = Node.submit

    def writes_first(self, now, request, what):
        effects = []
        if self._stalled and isinstance(what, Write) and what.level == "local":
            effects = self._release([one for one in self._write(now, request, what) if not isinstance(one, Reply)])
        return [*effects, *submit(self, now, request, what)]

    Node.submit = writes_first
