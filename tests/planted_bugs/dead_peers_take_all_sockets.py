"""The attempts to reach dead peers take sockets without a limit."""

SHOWS = "property tests/knhk_mesh/transport/test_dead_peers.py::test_dead_peers_share_the_sockets_for_attempts"


def plant():
    from knhk_mesh.transport.dialler import Dialler

    Dialler._has_room = lambda self, sockets_max: True
