"""A wait to catch up ends when the peers have answered, before their commits have arrived."""

SHOWS = "campaign restores.toml"
FINDS = "audit/wait-ends-early"


def plant():
    from knhk_mesh.convergence import Convergence

    done = Convergence._done
    Convergence._done = lambda self, wait: set(wait.answers) if wait.commit is None else done(self, wait)
