"""A voter does not raise VotersDiffer, however many peers have another list."""

SHOWS = "property tests/knhk_mesh/process/test_mesh_settings.py::test_two_groups_refuse_until_they_have_one_list"


def plant():
    from knhk_mesh.quorum.voter_lists import VoterLists

    VoterLists.refusal = lambda self, live, reachable: None
