"""A node forgets that its mesh has voters, and starts as a voter of the first epoch."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_voters.py"
    "::test_a_node_of_a_mesh_with_voters_becomes_a_voter_only_in_the_next_epoch"
)


def plant():
    from knhk_mesh.quorum.voter_lists import HeardLists

    HeardLists.heard = lambda self, tag: []
