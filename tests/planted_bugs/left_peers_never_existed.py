"""A node whose peers have all left takes itself for a first node, so its only copy of a write counts as replicated."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_waits_end.py"
    "::test_a_write_is_not_replicated_after_the_only_peer_has_left"
)


def plant():
    from knhk_mesh.peer_registry.registry import PeerRegistry

    PeerRegistry.has_had_a_peer = property(lambda self: self.peer_count() > 0)
