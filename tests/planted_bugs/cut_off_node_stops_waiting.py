"""A wait for the peers ends although no peer has answered."""

SHOWS = "property tests/knhk_mesh/test_convergence.py::test_a_wait_goes_on_without_a_silent_peer_but_not_without_all"


def plant():
    from knhk_mesh.convergence import Convergence
    from knhk_mesh.effects import Reply
    from knhk_mesh.requests import Converged

    settle = Convergence.settle

    def without_peers(self, now):
        if any(map(self._registry.is_selectable, self._peers(now))):
            return settle(self, now)
        return [Reply(request, Converged()) for request in self.abandon_all()]

    Convergence.settle = without_peers
