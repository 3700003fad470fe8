"""A voter starts in an epoch that it has left."""

SHOWS = "property tests/knhk_mesh/quorum/test_epochs.py::test_an_earlier_epoch_is_refused"


def plant():
    from knhk_mesh.quorum.roster_history import RosterHistory

    check = RosterHistory._check_after
    RosterHistory._check_after = lambda self, last: check(self, last) if self._present.epoch >= last.epoch else None
