"""A voter starts an epoch whose list keeps fewer than f + 1 former voters."""

SHOWS = "property tests/knhk_mesh/quorum/test_epochs.py::test_a_list_with_too_few_former_voters_is_refused"


def plant():
    from knhk_mesh.quorum.roster_history import RosterHistory

    RosterHistory._check_witnesses = lambda self, former: None
