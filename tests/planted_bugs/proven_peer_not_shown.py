"""`Peer.byzantine` stays false after a proof."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_status.py"
    "::test_a_peer_that_has_forked_is_byzantine_also_after_a_restart"
)


def plant():
    from msgspec.structs import replace

    from knhk_mesh.process.mesh import Mesh

    peers = Mesh.peers
    Mesh.peers = lambda self: [replace(peer, byzantine=False) for peer in peers(self)]
