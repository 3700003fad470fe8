"""Over QUIC, a node lets the kernel choose the address that it answers from."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_addresses.py"
    "::test_nodes_join_by_any_address_on_which_one_listens[0.0.0.0-127.0.0.2-127.0.0.3-quic]"
)


def plant():
    from knhk_mesh.transport.datagrams import DatagramSocket

    DatagramSocket.answering = lambda self, received: self._send_to
