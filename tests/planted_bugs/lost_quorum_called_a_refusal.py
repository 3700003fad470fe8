"""A stable write that has lost its quorum raises NoQuorum, although it is written."""

SHOWS = (
    "property tests/knhk_mesh/test_write_gate.py"
    "::test_stable_writes_that_are_open_at_the_moment_of_a_partition_are_indefinite"
)


def plant():
    from knhk_mesh.errors import NoQuorum
    from knhk_mesh.quorum import member
    from knhk_mesh.requests import Refusal

    member.Indefinite = lambda reason: Refusal(reason, NoQuorum)
