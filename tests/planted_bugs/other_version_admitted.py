"""A node takes the frames of a dialler with another protocol version."""

SHOWS = (
    "property tests/knhk_mesh/transport/test_versions.py::test_a_dialler_of_0_7_0_is_named_and_gets_no_frame_through"
)


def plant():
    from knhk_mesh.transport.channel import AcceptorChannel

    check_proof = AcceptorChannel._check_proof

    def of_any_version(self, proof, admission):
        check_proof(self, proof, admission)
        if self.failed == "other-version":
            self.failed, self.peer = None, self.claimed

    AcceptorChannel._check_proof = of_any_version
