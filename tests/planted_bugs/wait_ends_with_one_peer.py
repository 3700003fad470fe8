"""A wait for the peers ends as soon as one of them is done."""

SHOWS = "campaign restores.toml"
FINDS = "audit/wait-ends-early"


def plant():
    from knhk_mesh.convergence import Convergence

    Convergence._are_enough = lambda self, done, peers: bool(done)
