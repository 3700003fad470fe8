"""A write gate that is looked at when a request comes, and not when its answer is let go."""

SHOWS = "campaign slow-disks.toml"
SEED = 2


def plant():
    from knhk_mesh.node import Node
    from knhk_mesh.quorum.member import Member

    Node._gate_again = lambda self, now, effect: effect
    Member._give_up = lambda self, why: []
