"""A stable write that gets no votes is never given up."""

SHOWS = (
    "property tests/knhk_mesh/test_write_gate.py"
    "::test_a_write_without_a_certificate_in_time_is_indefinite_also_where_nobody_is_cut_off"
)


def plant():
    from knhk_mesh.quorum.ballots import Ballots

    Ballots.expired = lambda self, before: []
