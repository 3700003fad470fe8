"""A `wait_until_caught_up` that returns when the peers have named their commits, and not when it has them."""

SHOWS = "campaign embedded-waits.toml"
FINDS = "harness.embedded_mesh.waits:WORKLOAD/not-caught-up"


def plant():
    from knhk_mesh.convergence import Convergence

    done = Convergence._done
    Convergence._done = lambda self, wait: set(wait.answers) if wait.commit is None else done(self, wait)
