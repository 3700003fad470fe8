"""A server that calls records durable as soon as the journal's thread has got them."""

SHOWS = "property tests/knhk_mesh/process/test_mesh_requests.py::test_a_write_returns_only_when_the_disk_has_it"


def plant():
    from knhk_mesh.effects import Persist
    from knhk_mesh.process.server import NodeServer

    carry_out = NodeServer._carry_out

    def without_waiting(self, effects):
        carry_out(self, effects)
        for effect in effects:
            if isinstance(effect, Persist):
                self._from_journal(effect.token)

    NodeServer._carry_out = without_waiting
