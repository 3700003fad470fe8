"""A node sends each frame twice, and counts it once.  So its own numbers stay within the budget."""

SHOWS = "campaign baseline.toml"
FINDS = "work/too-much-work"


def plant():
    from knhk_mesh.effects import Send
    from knhk_mesh.node import Node

    def doubling(method):
        def call(self, *args):
            effects = method(self, *args)
            return [*effects, *(effect for effect in effects if isinstance(effect, Send))]

        return call

    for name in ("timer", "receive", "persisted", "submit"):
        setattr(Node, name, doubling(getattr(Node, name)))
