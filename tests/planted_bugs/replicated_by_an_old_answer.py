"""A `wait_until_replicated` that believes what a peer had shown before it was restored or wiped."""

SHOWS = "campaign embedded-waits.toml"
FINDS = "harness.embedded_mesh.waits:WORKLOAD/not-replicated"


def plant():
    from knhk_mesh.convergence import Convergence

    heard = Convergence.heard

    def across_restarts(self, now, peer, session):
        self._sessions[peer] = session
        heard(self, now, peer, session)

    Convergence.heard = across_restarts
