"""A wait for the peers does not ask again, so it never ends after a lost frame."""

SHOWS = "campaign opening-partition.toml"
FINDS = "audit/wait-never-ends"
SEED = 1


def plant():
    from knhk_mesh.convergence import Convergence

    Convergence.round = lambda self, now: list(self.settle(now))
