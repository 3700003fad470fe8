"""A node that is cut off refuses plain writes, too."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh.py::test_a_node_whose_peers_have_gone_is_cut_off_logs_it_and_writes_on"
)


def plant():
    from knhk_mesh.quorum.member import Member

    gated = Member.gated
    Member.gated = lambda self, level: gated(self, level) or self.detector.state == "partitioned"
